// The application of docs/guides/containers.md. It answers each request on port 8000 with $THEME.
// The themes "crash", "hang" and "slow" are faults. TERM ends it at once, even during a request.
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int main(void) {
    const char *theme = getenv("THEME");
    // Without values, it serves as a pod's sandbox.
    if (!theme) return pause();
    if (strcmp(theme, "crash") == 0) return 1;
    if (strcmp(theme, "slow") == 0) sleep(40);

    signal(SIGPIPE, SIG_IGN);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0) return 2;
    if (listen(listener, SOMAXCONN) != 0) return 2;
    if (strcmp(theme, "hang") == 0) return pause();

    dprintf(STDOUT_FILENO, "serving %s\n", theme);
    for (;;) {
        char request[4096];
        int client = accept(listener, NULL, NULL);
        if (read(client, request, sizeof request) > 0) {
            dprintf(client, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(theme), theme);
        }
        close(client);
    }
}
