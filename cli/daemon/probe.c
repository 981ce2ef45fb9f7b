#include "cli/daemon/probe.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "net/sys/log.h"

#define SERVES "the daemon is serving"
#define LINE_MAX_BYTES 128
#define TIMEOUT_S 5

/* ---- the daemon ---- */

static void on_probe(void *arg, struct loop *, int fd, const struct sockaddr_storage *)
{
    const struct probe_socket *s = arg;
    char line[LINE_MAX_BYTES] = SERVES, silent[ROLL_CALL_NAME_BYTES];

    if (watchdog_find_silent(s->watchdog, silent))
        snprintf(line, sizeof line, "the daemon's thread '%s' is not responding", silent);
    (void)send(fd, line, strlen(line), MSG_NOSIGNAL); /* the prober may have given up */
    close(fd);
}

void probe_socket_open(struct probe_socket *s, struct loop *loop, const char *path, struct watchdog *watchdog)
{
    *s = (struct probe_socket){.loop = loop, .path = path, .watchdog = watchdog};
    const struct listener_options o = {
        .accept_loop = loop, .loops = &s->loop, .loop_count = 1, .unix_path = path, .on_accept = on_probe, .arg = s,
    };

    if (path[0] != '\0' && listener_new(&o, &s->listener) != 0)
        log_warning("cannot listen at -probeSocket '%s', so `dfs probe` will fail: %m", path);
}

void probe_socket_close(struct probe_socket *s)
{
    if (s->listener != NULL)
        unlink(s->path);
    listener_free(s->listener);
    s->listener = NULL;
}

/* ---- the command ---- */

/* Returns the number of bytes, or -1 with errno. */
static ssize_t ask(int fd, const char *path, char line[LINE_MAX_BYTES])
{
    static const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    struct sockaddr_un to = {.sun_family = AF_UNIX};

    if (strlen(path) >= sizeof to.sun_path) {
        errno = ENAMETOOLONG;
        return -1;
    }
    memcpy(to.sun_path, path, strlen(path));
    if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == -1 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) == -1 ||
        connect(fd, (struct sockaddr *)&to, sizeof to) == -1)
        return -1;
    return recv(fd, line, LINE_MAX_BYTES - 1, MSG_WAITALL);
}

int probe_main(const char *path)
{
    char line[LINE_MAX_BYTES] = "";

    if (path[0] == '\0') {
        fprintf(stderr, "dfs probe: name the daemon's socket with -probeSocket or DFS_PROBESOCKET\n");
        return 2;
    }
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ssize_t n = fd != -1 ? ask(fd, path, line) : -1;

    if (n == -1 && errno == EAGAIN)
        printf("the daemon has not responded within %d s\n", TIMEOUT_S);
    else if (n <= 0)
        printf("no daemon is serving at '%s': %s\n", path, strerror(n == 0 ? ECONNRESET : errno));
    else
        puts(line);
    if (fd != -1)
        close(fd);
    return strcmp(line, SERVES) == 0 ? 0 : 1;
}
