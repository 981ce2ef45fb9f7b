/* Mounts and unmounts, and reads the kernel's requests on the loop. */
#include "gateway/fs/fuse/fuse_server.h"

#include <errno.h>
#include <event2/event.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "gateway/fs/fuse/flags.h"
#include "gateway/fs/fuse/invalidation.h"
#include "gateway/fs/fuse/kernel.h"
#include "gateway/fs/fuse/moves.h"
#include "gateway/fs/fuse/negotiation.h"
#include "gateway/fs/fuse/operations.h"
#include "gateway/fs/fuse/request.h"
#include "gateway/fs/fuse/shrinks.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

#define REQUESTS_PER_STEP    16u
#define INVALIDATION_THREADS 8u

struct fuse_server {
    struct fuse_server_options options;
    struct fuse_channel channel;
    struct fuse_buf buffer; /* libfuse allocates its memory */
    struct event *readable;
};

int fuse_server_new(const struct fuse_server_options *o, struct fuse_server **out, char error[FUSE_SERVER_ERROR_MAX])
{
    const char *why = libfuse_load();
    struct fuse_server *s = NULL;

    if (why == NULL)
        s = calloc(1, sizeof *s);
    if (s == NULL) {
        snprintf(error, FUSE_SERVER_ERROR_MAX,
                 "cannot load libfuse: %s.  Install the package fuse3.  If it has no " LIBFUSE_FILE ", build dfs on this system",
                 why != NULL ? why : strerror(ENOMEM));
        return DFS_EUNAVAILABLE;
    }
    s->options = *o;
    channel_init(&s->channel, o->loop);
    *out = s;
    return 0;
}

void fuse_server_stop(struct fuse_server *s)
{
    s->channel.is_stopping = true;
    channel_fail_requests(&s->channel);
    moves_stop(&s->channel);
}

static void end(struct fuse_server *s)
{
    if (s->channel.is_stopping)
        return;
    fuse_server_stop(s);
    s->options.ended(s->options.arg);
}

/* Returns false if the connection is lost. */
static bool serve_some(struct fuse_server *s)
{
    int n = 1;

    for (unsigned i = 0; i < REQUESTS_PER_STEP; i++) {
        n = libfuse.session_receive_buf(s->channel.session, &s->buffer);
        if (n <= 0)
            break;
        negotiation_adapt_request(&s->channel, &s->buffer);
        libfuse.session_process_buf(s->channel.session, &s->buffer);
    }
    return !libfuse.session_exited(s->channel.session) && (n > 0 || n == -EAGAIN || n == -EINTR);
}

static void on_readable(evutil_socket_t, short, void *arg)
{
    struct fuse_server *s = arg;

    if (serve_some(s))
        return;
    event_del(s->readable);
    end(s);
}

void fuse_server_invalidate(void *server, uint64_t id)
{
    struct fuse_server *s = server;

    if (channel_invalidate(&s->channel, id, true) == 0)
        return;
    log_error("cannot invalidate the kernel's cache: %s", dfs_err_text(DFS_ENOMEM));
    end(s);
}

void fuse_server_drop_attributes(void *server, uint64_t id)
{
    struct fuse_server *s = server;

    channel_drop_attributes(&s->channel, id);
}

bool fuse_server_expire_name(void *server, uint64_t directory, const char *name, struct mount_recall *recall)
{
    struct fuse_server *s = server;

    return channel_expire_name(&s->channel, directory, name, recall);
}

void fuse_server_drop_pages(void *server, uint64_t id, uint64_t offset, uint64_t end)
{
    struct fuse_server *s = server;

    channel_drop_pages(&s->channel, id, offset, end);
}

bool fuse_server_lower_size(void *server, uint64_t id)
{
    struct fuse_server *s = server;

    return shrinks_start(&s->channel, id);
}

/* ---- mounting ---- */

void fuse_server_add_flags(struct fuse_server *s, unsigned flags)
{
    s->options.flags |= flags;
}

void fuse_server_reject_changes(struct fuse_server *s)
{
    s->options.flags |= MOUNT_READ_ONLY;
    s->channel.rejects_changes = true;
}

/* Returns false if memory has run out. */
static bool add_contexts(char **options, struct bytes words)
{
    bool is_added = true;

    for (struct bytes word; is_added && mount_flags_next(&words, &word);) {
        if (!mount_flags_is_context(word))
            continue;
        char *text = strndup(word.p, word.n);

        is_added = text != NULL && libfuse.opt_add_opt_escaped(options, text) == 0;
        free(text);
    }
    return is_added;
}

static bool open_session(struct fuse_server *s, struct bytes words)
{
    char flags[MOUNT_FLAGS_TEXT_MAX], source[PATH_MAX];
    struct fuse_channel *c = &s->channel;

    mount_flags_format(s->options.flags, flags);
    snprintf(source, sizeof source, "fsname=%s", s->options.source);
    char *options = strdup(flags);
    if (options != NULL && libfuse.opt_add_opt_escaped(&options, source) == 0 && add_contexts(&options, words))
        c->session = libfuse_new_session(options, &fuse_server_operations, c);
    free(options);
    if (c->session == NULL)
        return false;
    return libfuse.session_mount(c->session, s->options.mount_point) == 0;
}

static bool has_context(struct bytes words)
{
    for (struct bytes word; mount_flags_next(&words, &word);)
        if (mount_flags_is_context(word))
            return true;
    return false;
}

/* A kernel without SELinux rejects a context, which mount(8) therefore leaves out there. */
static bool open_session_as_mount_does(struct fuse_server *s)
{
    if (open_session(s, s->options.words))
        return true;
    if (s->channel.session == NULL || !has_context(s->options.words) || kernel_has_selinux())
        return false;
    libfuse.session_destroy(s->channel.session);
    s->channel.session = NULL;
    return open_session(s, BYTES_NONE);
}

/* libfuse and fusermount3 explain a failure only on standard error.  `why` gets the first line. */
static bool open_session_quietly(struct fuse_server *s, char *why, size_t cap)
{
    int messages = memfd_create("messages", MFD_CLOEXEC);
    int saved = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
    bool is_caught = false;

    if (messages != -1 && saved != -1)
        is_caught = dup2(messages, STDERR_FILENO) != -1;
    bool is_open = open_session_as_mount_does(s);

    memset(why, 0, cap);
    if (is_caught && dup2(saved, STDERR_FILENO) != -1) {
        ssize_t n = pread(messages, why, cap - 1, 0);

        if (n > 0)
            why[strcspn(why, "\n")] = '\0';
    }
    if (messages != -1)
        close(messages);
    if (saved != -1)
        close(saved);
    return is_open;
}

static int start_serving(struct fuse_server *s)
{
    int fd = libfuse.session_fd(s->channel.session);

    if (fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK) == -1)
        return dfs_err_from_errno(errno);
    s->readable = event_new(loop_base(s->options.loop), fd, EV_READ | EV_PERSIST, on_readable, s);
    if (s->readable == NULL || event_add(s->readable, NULL) != 0)
        return DFS_ENOMEM;
    int error = kernel_abort_at_exit(s->channel.connection);
    if (error != 0)
        log_warning("cannot use /sys/fs/fuse/connections: %s; if this process is killed, the mount may need `umount -f`",
                    strerror(error));
    int rc = work_pool_new("dfs-invalidate", INVALIDATION_THREADS, &s->channel.invalidators);
    if (rc == 0 && s->options.threads > 1)
        rc = work_pool_new("dfs-respond", s->options.threads, &s->channel.responders);
    if (rc != 0)
        return rc;
    rc = negotiation_run(&s->channel, &s->buffer); /* its response would lower the read-ahead again */
    if (rc != 0)
        return rc;
    kernel_set_read_ahead(s->channel.connection, MOUNT_IO_BYTES_MAX);
    return 0;
}

int fuse_server_mount(struct fuse_server *s, struct mount *m, uint64_t root, char error[FUSE_SERVER_ERROR_MAX])
{
    char why[FUSE_SERVER_ERROR_MAX / 2];
    int rc = DFS_EIO;

    s->channel.mount = m;
    s->channel.root = root;
    s->channel.mount_point = s->options.mount_point;
    s->channel.has_one_user = (s->options.flags & MOUNT_ONE_USER) != 0;
    s->channel.allows_id_mappings = (s->options.flags & MOUNT_IDMAP) != 0;
    s->channel.is_exported = (s->options.flags & MOUNT_EXPORT) != 0;
    s->channel.caches_names = (s->options.flags & MOUNT_NO_NAME_CACHE) == 0;
    if (open_session_quietly(s, why, sizeof why)) {
        s->channel.connection = kernel_connection_on(s->options.mount_point);
        rc = start_serving(s);
        why[0] = '\0';
    }
    if (rc != 0)
        snprintf(error, FUSE_SERVER_ERROR_MAX, "cannot mount on '%.200s': %s", s->options.mount_point,
                 why[0] != '\0' ? why : dfs_err_text(rc));
    return rc;
}

uint32_t fuse_server_connection(const struct fuse_server *s)
{
    return s->channel.connection;
}

/* ---- unmounting ---- */

/* The kernel ends the connection before umount(2) returns, and the loop may not have noticed yet. */
bool fuse_server_has_ended(const struct fuse_server *s)
{
    if (s->channel.is_stopping)
        return true;
    struct pollfd device = {.fd = libfuse.session_fd(s->channel.session)};

    return poll(&device, 1, 0) == 1 && (device.revents & POLLERR) != 0;
}

void fuse_server_unmount(struct fuse_server *s)
{
    struct fuse_channel *c = &s->channel;

    fuse_server_stop(s);
    c->mount = NULL;
    if (c->session == NULL)
        return;
    /* An invalidation may wait for a page that is locked until a further request has failed. */
    while (c->invalidators != NULL && c->invalidations + c->responses > 0) {
        (void)serve_some(s);
        clock_sleep_ms(1);
        loop_run_posted(c->loop);
    }
    if (c->invalidators != NULL)
        work_pool_free(c->invalidators);
    if (c->own_callers != NULL)
        work_pool_free(c->own_callers);
    work_pool_free(c->watchers);
    work_pool_free(c->expirers);
    work_pool_free(c->responders);
    moves_release(c);
    if (s->readable != NULL)
        event_free(s->readable);
    /* libfuse unmounts by path unless the connection is lost.  After `umount -l`, the path may have another mount. */
    if (libfuse.session_exited(c->session) || kernel_connection_on(s->options.mount_point) == s->channel.connection)
        libfuse.session_unmount(c->session);
    libfuse.session_destroy(c->session);
    c->invalidators = NULL;
    c->own_callers = NULL;
    c->watchers = NULL;
    c->expirers = NULL;
    c->responders = NULL;
    c->session = NULL;
    s->readable = NULL;
}

void fuse_server_free(struct fuse_server *s)
{
    if (s == NULL)
        return;
    channel_release(&s->channel);
    free(s->buffer.mem);
    free(s);
}
