/* Executes the program again with the same arguments, and names the descriptors in the environment. */
#include "cli/nbd/attach/reexec.h"

#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define VARIABLE        "DFS_RELAY_FDS" /* later releases read it */
#define ARGUMENTS_BYTES (64u << 10)
#define WORDS_MAX       1024u

static void set_inherited(const struct handover *h, bool is_inherited)
{
    const int fds[] = {h->lock_fd, h->client_fd, h->control_fd};

    for (size_t i = 0; i < sizeof fds / sizeof *fds; i++)
        if (fds[i] != -1)
            (void)fcntl(fds[i], F_SETFD, is_inherited ? 0 : FD_CLOEXEC);
}

void reexec_init(struct reexec *x)
{
    const char *text = getenv(VARIABLE);
    struct handover *h = &x->inherited;
    char *rest;

    *x = (struct reexec){.is_successor = text != NULL, .inherited = {.lock_fd = -1, .client_fd = -1, .control_fd = -1}};
    if (readlink("/proc/self/exe", x->program, sizeof x->program - 1) == -1 || getcwd(x->directory, sizeof x->directory) == NULL)
        x->directory[0] = '\0';
    if (text == NULL)
        return;
    h->lock_fd = (int)strtol(text, &rest, 10);
    h->client_fd = (int)strtol(rest, &rest, 10);
    if (*rest != '\0') {
        h->control_fd = (int)strtol(rest, &rest, 10);
        h->target = (uint32_t)strtoul(rest, NULL, 10);
    }
    set_inherited(h, false);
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

/* Without `child`, it replaces this process's program. */
static int execute(const struct reexec *x, const struct handover *h, pid_t *child)
{
    char text[ARGUMENTS_BYTES], variable[64], *words[WORDS_MAX] = {0}, *environment[WORDS_MAX] = {0};
    int error = read_arguments(text, words);

    snprintf(variable, sizeof variable, VARIABLE "=%d %d %d %u", h->lock_fd, h->client_fd, h->control_fd, (unsigned)h->target);
    if (error != 0 || (error = copy_environment(variable, environment)) != 0)
        return error;
    if (chdir(x->directory) == -1 && child == NULL) /* the arguments may have relative paths */
        return errno;
    set_inherited(h, true);
    if (child != NULL)
        error = posix_spawn(child, "/proc/self/exe", NULL, NULL, words, environment);
    else if (execve(x->program, words, environment) == -1)
        error = errno;
    set_inherited(h, false);
    (void)!chdir("/");
    return error;
}

int reexec_run(const struct reexec *x, int lock_fd, int client_fd)
{
    return execute(x, &(struct handover){.lock_fd = lock_fd, .client_fd = client_fd, .control_fd = -1}, NULL);
}

int reexec_spawn(const struct reexec *x, const struct handover *h, pid_t *out)
{
    return execute(x, h, out);
}
