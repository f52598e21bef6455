// Passes each of Mettle's requests to a server, and the reply back.
#include "protocol.h"

int main(void) {
    static char line[LINE_BYTES];
    static char reply[LINE_BYTES];
    int connection = -1;
    int id, start, node;
    while (fgets(line, sizeof line, stdin) && sscanf(line, "{\"id\":%d,%n", &id, &start) == 1) {
        *strrchr(line, '}') = 0;
        const char *request = line + start;
        if (sscanf(request, "\"connect\":[\"m%d", &node) == 1) {
            close(connection);
            connection = dial(node, 1800);
            strcpy(reply, connection < 0 ? "\"fail\":\"cannot connect\"" : "\"ok\":null");
        } else if (!send_line(connection, request) || !receive_line(connection, reply)) {
            strcpy(reply, "\"unknown\":\"no reply\"");
        }
        printf("{\"id\":%d,%s}\n", id, reply);
        fflush(stdout);
    }
}
