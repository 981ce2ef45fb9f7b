/* Executes the program again with the same arguments, and names the descriptors in the environment. */
#include "cli/nbd/attach/reexec.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define VARIABLE        "DFS_RELAY_FDS" /* later releases read it */
#define ARGUMENTS_BYTES (64u << 10)
#define WORDS_MAX       1024u

static void set_inherited(int fd, bool is_inherited)
{
    if (fd != -1)
        (void)fcntl(fd, F_SETFD, is_inherited ? 0 : FD_CLOEXEC);
}

void reexec_init(struct reexec *x)
{
    const char *inherited = getenv(VARIABLE);
    char *rest;

    *x = (struct reexec){.is_successor = inherited != NULL, .lock_fd = -1, .client_fd = -1};
    if (readlink("/proc/self/exe", x->program, sizeof x->program - 1) == -1 || getcwd(x->directory, sizeof x->directory) == NULL)
        x->directory[0] = '\0';
    if (inherited == NULL)
        return;
    x->lock_fd = (int)strtol(inherited, &rest, 10);
    x->client_fd = (int)strtol(rest, NULL, 10);
    set_inherited(x->lock_fd, false);
    set_inherited(x->client_fd, false);
    unsetenv(VARIABLE);
}

static int read_arguments(char *text, char **words)
{
    int fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
    size_t count = 0;

    if (fd == -1)
        return errno;
    ssize_t n = read(fd, text, ARGUMENTS_BYTES);
    close(fd);
    if (n <= 0 || n == ARGUMENTS_BYTES)
        return E2BIG;
    for (char *p = text; p < text + n && count < WORDS_MAX; p += strlen(p) + 1)
        words[count++] = p;
    return count < WORDS_MAX ? 0 : E2BIG;
}

/* Other threads may read the environment, so it is copied instead of changed. */
static int copy_environment(char *added, char **out)
{
    size_t count = 0;

    out[count++] = added;
    for (char **p = environ; *p != NULL && count < WORDS_MAX; p++)
        out[count++] = *p;
    return count < WORDS_MAX ? 0 : E2BIG;
}

int reexec_run(const struct reexec *x, int lock_fd, int client_fd)
{
    char text[ARGUMENTS_BYTES], variable[64], *words[WORDS_MAX] = {0}, *environment[WORDS_MAX] = {0};
    int error = read_arguments(text, words);

    snprintf(variable, sizeof variable, VARIABLE "=%d %d", lock_fd, client_fd);
    if (error != 0 || (error = copy_environment(variable, environment)) != 0)
        return error;
    if (chdir(x->directory) == -1) /* the arguments may have relative paths */
        return errno;
    set_inherited(lock_fd, true);
    set_inherited(client_fd, true);
    execve(x->program, words, environment);
    error = errno;
    set_inherited(lock_fd, false);
    set_inherited(client_fd, false);
    (void)!chdir("/");
    return error;
}
