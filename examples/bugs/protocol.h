// What the servers and the client share: a line protocol, and the choice of a bug.
// A request is a member of a JSON object, such as `"put":[3,41]`. So is its reply, such as `"ok":null`.
#pragma once
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { PORT = 26000, LINE_BYTES = 1 << 16, KEYS = 64 };

// Reads the arguments `VARIANT bug|fixed`.
void choose_variant(char **arguments);
bool is_variant(const char *name);
// Returns whether this is the named variant, and not its corrected twin.
bool has_bug(const char *name);

_Noreturn void die(const char *action);
double seconds_on(clockid_t clock);
void sync_directory(void);

// Returns a connection to the server on that node, or -1.
int dial(int node, int timeout_ms);
bool send_line(int connection, const char *text);
bool receive_line(int connection, char *line);

typedef void Handler(const char *request, char *reply);
// Gives each connection a thread, or a process.
_Noreturn void serve(Handler *handler, bool forks);
// The value 0 stands for none.
void reply_value(char *reply, long value);
void reply_flag(char *reply, bool flag);
