/* Commands that are suggested to an operator, quoted so that they can be pasted into a shell.  Every suggested command with an
 * argument is built here.  A command is the last thing on its line, and follows ": ".  Any thread. */
#ifndef DFS_NET_HEALTH_ADVICE_H
#define DFS_NET_HEALTH_ADVICE_H

#include <stdint.h>
#include <stdio.h>

#define ADVICE_COMMAND_MAX 1024u

struct advice_command {
    char text[ADVICE_COMMAND_MAX];
};

/* Like printf with %s and %u only.  The value of each %s becomes one shell word, quoted if necessary.  A name that may begin
 * with a dash belongs last, where it gets "--" before it.  A result that does not fit is replaced by a remark, because a truncated
 * command might do something else.  The value of -master loses the gRPC ports that are the default. */
struct advice_command advice_command(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* A size as options take it, in the largest unit that divides it: "20g". */
struct advice_command advice_size(uint64_t bytes);

/* For tools: the file or directory from which this process takes its keys and certificates, which a server cannot know.  Either
 * may be NULL.  Borrowed for the life of the process.  Call before any thread starts. */
void advice_set_security_file(const char *path);
void advice_set_config_dir(const char *path);
/* Prints one line of a server's text, without a newline, and escapes what is not printable.  A suggested command in it gets
 * those options. */
void advice_print(FILE *out, const char *line, size_t length);

#endif
