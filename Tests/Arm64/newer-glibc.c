// What the libraries of Debian unstable call, and the libc.a of Debian 12 lacks.
// The headers would rename these functions to the ones below, so this file includes none.
long strtol(const char *, char **, int);
long long strtoll(const char *, char **, int);
unsigned long strtoul(const char *, char **, int);
int vsscanf(const char *, const char *, __builtin_va_list);
int snprintf(char *, unsigned long, const char *, ...);

long __isoc23_strtol(const char *text, char **end, int base) { return strtol(text, end, base); }
long long __isoc23_strtoll(const char *text, char **end, int base) { return strtoll(text, end, base); }
unsigned long __isoc23_strtoul(const char *text, char **end, int base) { return strtoul(text, end, base); }
unsigned long strlcpy(char *target, const char *text, unsigned long size) { return snprintf(target, size, "%s", text); }

int __isoc23_sscanf(const char *text, const char *format, ...) {
    __builtin_va_list arguments;
    __builtin_va_start(arguments, format);
    int count = vsscanf(text, format, arguments);
    __builtin_va_end(arguments);
    return count;
}
