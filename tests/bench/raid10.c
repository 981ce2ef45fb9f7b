/* A file that has the timing of a RAID10 array of four 7,200 rpm disks.  production_site.py puts a loop device on it.
 *
 * usage: raid10 DIRECTORY CAPACITY_GIB RESIDENT_MIB
 *
 * This is a model, and was not calibrated against real hardware.  There are two mirrored pairs with chunks of 512 KiB.  A write
 * returns once it is in the disks' caches, where it may merge with an adjacent one.  A flush waits for the caches.  Requests are
 * not reordered.  Behind a controller, a cache with a battery takes one second of the disks' work, and a flush does not wait.
 *
 * DIRECTORY/disk is the array.  Truncating it leaves its content undefined.  The sizes of three files are settings:
 * `controller` is 0 or 1, `slowdown` multiplies all times, and `mbps` is the transfer rate of a disk.  That of `backlog` is the
 * milliseconds until the caches are written, and those of the other files are counters.
 *
 * The content is in memory, so that several arrays do not share one real disk.  A real array needs no CPU time, so the model takes
 * as little as it can: it has one thread, touches RESIDENT_MIB at its start, and reuses its memory after a truncation. */
#define FUSE_USE_VERSION 35
#include <errno.h>
#include <fuse3/fuse_lowlevel.h>
#include <math.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

#define CHUNK_BYTES    ((off_t)512 << 10)
#define NEAR_BYTES     ((off_t)4 << 20) /* a head that moves no farther only waits for the platter */
#define SEEK_S         0.004
#define HALF_TURN_S    0.0042
#define DEFAULT_MBPS   150
#define CACHE_S        0.1 /* how long a disk needs to write its full cache */
#define CONTROLLER_S   1.0 /* the same for the cache of a controller */
#define CACHED_RUNS    32
#define DISKS          4
#define QUEUE_DEPTH    32
#define REPLIES_MAX    256
#define REQUEST_CHUNKS 16 /* more than a request of FUSE spans */

enum file {
    FILE_DISK = FUSE_ROOT_ID + 1,
    FILE_FLUSHES,
    FILE_SEEKS,
    FILE_READ,
    FILE_WRITTEN,
    FILE_BACKLOG,
    FILE_CONTROLLER,
    FILE_SLOWDOWN,
    FILE_MBPS,
    FILE_END
};
enum operation { READ, WRITE, FLUSH };

struct run {
    off_t end;
    double written_at;
};

struct disk {
    double busy_until;
    double clean_at;
    off_t head;
    struct run cached[CACHED_RUNS];
    unsigned next_run;
};

struct reply {
    fuse_req_t request;
    enum operation operation;
    off_t offset;
    off_t bytes;
    double due_at;
};

static const char *const names[FILE_END] = {
    [FILE_DISK] = "disk",       [FILE_FLUSHES] = "flushes", [FILE_SEEKS] = "seeks",           [FILE_READ] = "read",
    [FILE_WRITTEN] = "written", [FILE_BACKLOG] = "backlog", [FILE_CONTROLLER] = "controller", [FILE_SLOWDOWN] = "slowdown",
    [FILE_MBPS] = "mbps"};
static off_t sizes[FILE_END] = {[FILE_SLOWDOWN] = 1, [FILE_MBPS] = DEFAULT_MBPS};
static struct disk disks[DISKS];
static struct reply replies[REPLIES_MAX];
static unsigned reply_count;
static char *memory;
static size_t memory_used;
static char **chunks; /* where each chunk of the array is in `memory`, or NULL */

static double now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static off_t bytes_in_chunk(off_t offset, off_t end)
{
    off_t room = CHUNK_BYTES - offset % CHUNK_BYTES;

    return room < end - offset ? room : end - offset;
}

static char *content_at(off_t offset)
{
    char **chunk = &chunks[offset / CHUNK_BYTES];

    if (*chunk == NULL) {
        *chunk = memory + memory_used;
        memory_used += CHUNK_BYTES;
    }
    return *chunk + offset % CHUNK_BYTES;
}

/* ---- timing ---- */

/* Queues one transfer, and returns the time at which the platter has done it. */
static double transfer(struct disk *d, off_t at, off_t bytes, bool seeks)
{
    double cost_s = (double)bytes / ((double)sizes[FILE_MBPS] * 1e6);

    if (seeks) {
        cost_s += HALF_TURN_S + (llabs(at - d->head) > NEAR_BYTES ? SEEK_S : 0);
        sizes[FILE_SEEKS]++;
    }
    d->head = at + bytes;
    d->busy_until = fmax(d->busy_until, now()) + cost_s * (double)sizes[FILE_SLOWDOWN];
    return d->busy_until;
}

static double write_disk(struct disk *d, off_t at, off_t bytes)
{
    double t = now();
    struct run *run = NULL;

    for (int i = 0; i < CACHED_RUNS; i++)
        if (llabs(d->cached[i].end - at) <= CHUNK_BYTES && d->cached[i].written_at > t)
            run = &d->cached[i];
    d->clean_at = transfer(d, at, bytes, run == NULL);
    if (run == NULL)
        run = &d->cached[d->next_run++ % CACHED_RUNS];
    *run = (struct run){.end = d->head, .written_at = d->clean_at};
    return d->clean_at;
}

static double read_pair(struct disk pair[2], off_t at, off_t bytes)
{
    struct disk *d = &pair[0];

    if (pair[0].head != at && (pair[1].head == at || pair[1].busy_until < pair[0].busy_until))
        d = &pair[1];
    return transfer(d, at, bytes, llabs(at - d->head) > CHUNK_BYTES);
}

static double all_clean_at(void)
{
    double clean_at = now();

    for (int i = 0; i < DISKS; i++)
        clean_at = fmax(clean_at, disks[i].clean_at);
    return clean_at;
}

static double schedule(enum operation operation, off_t offset, off_t end)
{
    double cache_s = (sizes[FILE_CONTROLLER] != 0 ? CONTROLLER_S : CACHE_S) * (double)sizes[FILE_SLOWDOWN];
    double done_at = 0;

    while (offset < end) {
        struct disk *pair = &disks[offset / CHUNK_BYTES % 2 * 2];
        off_t at = offset / (2 * CHUNK_BYTES) * CHUNK_BYTES + offset % CHUNK_BYTES;
        off_t bytes = bytes_in_chunk(offset, end);

        if (operation == READ) {
            done_at = fmax(done_at, read_pair(pair, at, bytes));
        } else {
            done_at = fmax(done_at, write_disk(&pair[0], at, bytes) - cache_s);
            done_at = fmax(done_at, write_disk(&pair[1], at, bytes) - cache_s);
        }
        offset += bytes;
    }
    return done_at;
}

/* ---- replies ---- */

static void send_content(const struct reply *r)
{
    struct iovec parts[REQUEST_CHUNKS];
    off_t end = r->offset + r->bytes;
    int count = 0;

    for (off_t at = r->offset; at < end && count < REQUEST_CHUNKS; at += bytes_in_chunk(at, end))
        parts[count++] = (struct iovec){.iov_base = content_at(at), .iov_len = (size_t)bytes_in_chunk(at, end)};
    fuse_reply_iov(r->request, parts, count);
}

/* Returns the seconds until the next reply is due, or nearly one if none is. */
static double send_due_replies(void)
{
    double next_at = now() + 0.9;
    unsigned kept = 0;

    for (unsigned i = 0; i < reply_count; i++) {
        struct reply r = replies[i];

        if (r.due_at > now()) {
            next_at = fmin(next_at, r.due_at);
            replies[kept++] = r;
        } else if (r.operation == READ) {
            send_content(&r);
        } else if (r.operation == WRITE) {
            fuse_reply_write(r.request, (size_t)r.bytes);
        } else {
            fuse_reply_err(r.request, 0);
        }
    }
    reply_count = kept;
    return fmax(0, next_at - now());
}

/* Returns false if the request was rejected. */
static bool queue_transfer(fuse_req_t request, enum operation operation, off_t offset, off_t bytes)
{
    if (offset + bytes > sizes[FILE_DISK]) {
        fuse_reply_err(request, ENOSPC);
        return false;
    }
    sizes[operation == READ ? FILE_READ : FILE_WRITTEN] += bytes;
    replies[reply_count++] = (struct reply){.request = request,
                                            .operation = operation,
                                            .offset = offset,
                                            .bytes = bytes,
                                            .due_at = schedule(operation, offset, offset + bytes)};
    return true;
}

/* ---- FUSE ---- */

static void on_read(fuse_req_t request, fuse_ino_t inode, size_t bytes, off_t offset, struct fuse_file_info *file)
{
    (void)inode;
    (void)file;
    (void)queue_transfer(request, READ, offset, (off_t)bytes);
}

static void on_write(fuse_req_t request, fuse_ino_t inode, const char *data, size_t bytes, off_t offset,
                     struct fuse_file_info *file)
{
    off_t end = offset + (off_t)bytes;

    (void)inode;
    (void)file;
    if (!queue_transfer(request, WRITE, offset, (off_t)bytes))
        return;
    for (off_t at = offset; at < end; at += bytes_in_chunk(at, end))
        memcpy(content_at(at), data + (at - offset), (size_t)bytes_in_chunk(at, end));
}

static void on_fsync(fuse_req_t request, fuse_ino_t inode, int is_data_only, struct fuse_file_info *file)
{
    struct reply reply = {.request = request, .operation = FLUSH};

    (void)inode;
    (void)is_data_only;
    (void)file;
    sizes[FILE_FLUSHES]++;
    if (sizes[FILE_CONTROLLER] == 0)
        reply.due_at = all_clean_at();
    replies[reply_count++] = reply;
}

static struct stat attributes_of(fuse_ino_t inode)
{
    mode_t mode = inode == FUSE_ROOT_ID ? S_IFDIR | 0700 : S_IFREG | 0600;

    sizes[FILE_BACKLOG] = (off_t)fmax(0, (all_clean_at() - now()) * 1000);
    return (struct stat){.st_ino = inode, .st_mode = mode, .st_nlink = 1, .st_size = sizes[inode]};
}

static void on_lookup(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    (void)parent;
    for (fuse_ino_t inode = FILE_DISK; inode < FILE_END; inode++) {
        if (strcmp(name, names[inode]) == 0) {
            fuse_reply_entry(request, &(struct fuse_entry_param){.ino = inode, .attr = attributes_of(inode)});
            return;
        }
    }
    fuse_reply_err(request, ENOENT);
}

static void on_getattr(fuse_req_t request, fuse_ino_t inode, struct fuse_file_info *file)
{
    struct stat attributes = attributes_of(inode);

    (void)file;
    fuse_reply_attr(request, &attributes, inode == FILE_DISK ? 3600 : 0);
}

static void on_setattr(fuse_req_t request, fuse_ino_t inode, struct stat *attributes, int changed, struct fuse_file_info *file)
{
    bool is_truncated = (changed & FUSE_SET_ATTR_SIZE) != 0;

    if (is_truncated && (inode == FILE_CONTROLLER || inode == FILE_SLOWDOWN || inode == FILE_MBPS))
        sizes[inode] = attributes->st_size;
    if (is_truncated && inode == FILE_DISK) {
        memset(chunks, 0, (size_t)(sizes[FILE_DISK] / CHUNK_BYTES) * sizeof *chunks);
        memory_used = 0;
    }
    on_getattr(request, inode, file);
}

static void on_init(void *context, struct fuse_conn_info *connection)
{
    (void)context;
    connection->max_background = QUEUE_DEPTH;
    connection->congestion_threshold = QUEUE_DEPTH;
}

static void serve(struct fuse_session *session)
{
    struct fuse_buf buffer = {.mem = NULL};

    while (!fuse_session_exited(session)) {
        struct timespec pause = {.tv_nsec = (long)(send_due_replies() * 1e9)};
        struct pollfd device = {.fd = fuse_session_fd(session), .events = POLLIN};

        if (ppoll(&device, reply_count < REPLIES_MAX ? 1 : 0, &pause, NULL) <= 0)
            continue;
        if (fuse_session_receive_buf(session, &buffer) > 0)
            fuse_session_process_buf(session, &buffer);
    }
    free(buffer.mem);
}

int main(int argc, char **argv)
{
    static const struct fuse_lowlevel_ops operations = {.init = on_init,
                                                        .lookup = on_lookup,
                                                        .getattr = on_getattr,
                                                        .setattr = on_setattr,
                                                        .read = on_read,
                                                        .write = on_write,
                                                        .fsync = on_fsync};
    struct fuse_args arguments = FUSE_ARGS_INIT(1, argv);

    if (argc != 4) {
        fputs("usage: raid10 DIRECTORY CAPACITY_GIB RESIDENT_MIB\n", stderr);
        return 2;
    }
    size_t capacity = strtoull(argv[2], NULL, 10) << 30;

    sizes[FILE_DISK] = (off_t)capacity;
    chunks = calloc(capacity / CHUNK_BYTES, sizeof *chunks);
    memory = mmap(NULL, capacity, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (chunks == NULL || memory == MAP_FAILED) {
        perror("raid10");
        return 1;
    }
    (void)madvise(memory, capacity, MADV_HUGEPAGE);
    memset(memory, 0, strtoull(argv[3], NULL, 10) << 20);
    struct fuse_session *session = fuse_session_new(&arguments, &operations, sizeof operations, NULL);

    if (session == NULL || fuse_session_mount(session, argv[1]) != 0)
        return 1;
    serve(session);
    return 0;
}
