// The application of docs/guides/containers.md. It answers requests on port 8000 with its theme.
//   shop                 reads $THEME
//   shop --config=DIR    reads DIR/theme, and again after HUP
//   shop --check DIR     fails if DIR/theme would crash it
// The themes "crash", "hang", "slow", "loopback" and "broken" are faults. TERM ends it at once, even
// during a request.
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char theme[64];
static volatile sig_atomic_t must_reload;

static int is(const char *name) { return strcmp(theme, name) == 0; }

static void load(const char *directory) {
    char path[4096];
    snprintf(path, sizeof path, "%s/theme", directory);
    FILE *file = fopen(path, "r");
    if (!file || !fgets(theme, sizeof theme, file) || is("crash")) exit(1);
    fclose(file);
}

static void request_reload(int number) { must_reload = number; }

// As Apache does, it signals its whole process group.
static void stop(int number) {
    kill(0, number);
    _exit(128 + number);
}

// As in Django, the health path redirects to the same path with a slash.
static const char *status(const char *request) {
    if (strstr(request, "GET /live ")) return "200 OK";
    if (strstr(request, "GET /health ")) return "301 Moved Permanently\r\nLocation: /health/";
    return is("broken") ? "503 Service Unavailable" : "200 OK";
}

int main(int count, char **arguments) {
    if (count == 3) {
        load(arguments[2]);
        return 0;
    }
    const char *directory = count == 2 ? arguments[1] + strlen("--config=") : NULL;
    // Without values, it serves as a pod's sandbox.
    if (!directory && !getenv("THEME")) return pause();
    signal(SIGPIPE, SIG_IGN);
    signal(SIGHUP, request_reload);
    signal(SIGTERM, stop);
    if (directory) load(directory);
    else snprintf(theme, sizeof theme, "%s", getenv("THEME"));
    if (is("crash")) return 1;
    if (is("slow")) sleep(40);

    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
    if (is("loopback")) address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0) return 2;
    if (listen(listener, SOMAXCONN) != 0) return 2;
    if (is("hang")) return pause();

    dprintf(STDOUT_FILENO, "serving %s\n", theme);
    for (;;) {
        char request[4096] = "";
        int client = accept(listener, NULL, NULL);
        if (must_reload && directory) {
            must_reload = 0;
            load(directory);
        }
        if (read(client, request, sizeof request - 1) > 0) {
            dprintf(client, "HTTP/1.0 %s\r\nContent-Length: %zu\r\n\r\n%s", status(request), strlen(theme), theme);
        }
        close(client);
    }
}
