#define _GNU_SOURCE
#include "ctime_parse.h"

const char *martlet_strptime(const char *text, const char *format, struct tm *parts) {
    return strptime(text, format, parts);
}
