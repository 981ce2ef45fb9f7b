/* A file that has the timing of a RAID10 array of four 7,200 rpm disks.  production_site.py puts a loop device on it.
 *
 * usage: raid10 DIRECTORY CAPACITY_GIB RESIDENT_MIB
 *
 * This is a model, and was not calibrated against real hardware.  There are two mirrored pairs with chunks of 512 KiB.  A head
 * seeks, and then waits for its sector, so an append that comes too late waits for a whole turn.  A disk serves the nearest request
 * first, but favors those that have waited long, and above all reads.  A write returns once it is in the disks' caches, and a flush
 * waits until the writes before it are on the platters.  Behind a controller, the cache has a battery, and a flush does not wait.
 * md's write-intent bitmap is left out.
 *
 * DIRECTORY/disk is the array.  Truncating it leaves its content undefined.  The sizes of three files are settings:
 * `controller` is 0 or 1, `slowdown` multiplies all times, and `mbps` is the transfer rate of a disk.  That of `backlog` is the
 * bytes that the disks have yet to write, and those of the other files are counters.  `written` counts what has reached the
 * platters.
 *
 * The content is in memory, so that several arrays do not share one real disk.  A real array needs no CPU time, so the model takes
 * as little as it can: it has one thread, touches RESIDENT_MIB at its start, and reuses its memory after a truncation. */
#define FUSE_USE_VERSION 35
#include <errno.h>
#include <fuse3/fuse_lowlevel.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

#define CHUNK_BYTES    ((off_t)512 << 10)
#define DISKS          4
#define DEFAULT_MBPS   150
#define TURN_S         (1.0 / 120)
#define SEEK_S         0.008
#define NEAR_SEEK_S    0.001 /* from one write to another within NEAR_BYTES; a read counts as far, because old data lies anywhere */
#define NEAR_BYTES     ((off_t)1 << 30)
#define EPSILON_S      1e-6
#define READ_AGING     0.25 /* a transfer counts as nearer by this part of the time that it has waited */
#define WRITE_AGING    0.02
#define CACHE_BYTES    16000000 /* of each disk */
#define BATTERY_BYTES  32000000 /* a controller's cache for each disk; it is small, so that even a short load fills it */
#define CACHE_SEGMENTS 256      /* a disk with so many transfers caches no further write */
#define TRANSFERS_MAX  1024
#define QUEUE_DEPTH    (32 * DISKS)
#define REQUEST_CHUNKS 16 /* more than a request of FUSE spans */
#define IDLE_S         0.9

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

/* It lives until it is answered, and its transfers have ended. */
struct request {
    fuse_req_t fuse; /* NULL once it is answered */
    enum operation operation;
    off_t offset;
    off_t bytes;
    off_t bytes_left; /* of its transfers */
    double arrived_at;
    struct request *next;
};

/* The part of a request that one disk serves from one chunk. */
struct transfer {
    struct request *request;
    off_t position;
    off_t bytes;
};

struct disk {
    struct transfer queue[TRANSFERS_MAX]; /* the oldest first */
    int count;
    int active; /* the transfer that is being served, if there is any */
    double ends_at;
    off_t head;
    enum operation last_operation;
};

static const char *const names[FILE_END] = {
    [FILE_DISK] = "disk",       [FILE_FLUSHES] = "flushes", [FILE_SEEKS] = "seeks",           [FILE_READ] = "read",
    [FILE_WRITTEN] = "written", [FILE_BACKLOG] = "backlog", [FILE_CONTROLLER] = "controller", [FILE_SLOWDOWN] = "slowdown",
    [FILE_MBPS] = "mbps"};
static off_t sizes[FILE_END] = {[FILE_SLOWDOWN] = 1, [FILE_MBPS] = DEFAULT_MBPS};
static struct disk disks[DISKS];
static struct request *requests, **requests_end = &requests; /* the oldest first */
static off_t cached_bytes;                                   /* bytes_left of those that are answered */
static double changed_real_at, changed_at;                   /* when `slowdown` was last set */
static char *memory;
static size_t memory_used;
static char **chunks; /* where each chunk of the array is in `memory`, or NULL */

static double real_now(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* The time of the disks, which passes more slowly by `slowdown`. */
static double now(void)
{
    return changed_at + (real_now() - changed_real_at) / (double)sizes[FILE_SLOWDOWN];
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

/* ---- one disk ---- */

static double transfer_s(off_t bytes)
{
    return (double)bytes / ((double)sizes[FILE_MBPS] * 1e6);
}

/* The time from `at` until the first sector of t is under the head.  The platters of the disks are not in step. */
static double positioning_s(const struct disk *d, const struct transfer *t, double at)
{
    enum operation operation = t->request->operation;
    off_t distance = llabs(t->position - d->head);
    double seek_s = SEEK_S;

    if (operation == READ && d->last_operation == READ && distance == 0) /* the disk has read ahead */
        return 0;
    if (transfer_s(distance) < TURN_S)
        seek_s = 0;
    else if (operation == WRITE && d->last_operation == WRITE && distance < NEAR_BYTES)
        seek_s = NEAR_SEEK_S;
    double turns = (transfer_s(t->position) - at - seek_s + EPSILON_S) / TURN_S + (double)(d - disks) / (DISKS + 1);

    return seek_s + fmax(0, (turns - floor(turns)) * TURN_S - EPSILON_S);
}

static bool overlap(const struct transfer *a, const struct transfer *b)
{
    return a->position < b->position + b->bytes && b->position < a->position + a->bytes;
}

static int choose_transfer(const struct disk *d, double at)
{
    double least_s = INFINITY;
    int chosen = 0;

    for (int i = 0; i < d->count; i++) {
        const struct request *r = d->queue[i].request;
        double cost_s =
            positioning_s(d, &d->queue[i], at) - (at - r->arrived_at) * (r->operation == READ ? READ_AGING : WRITE_AGING);

        if (cost_s < least_s) {
            least_s = cost_s;
            chosen = i;
        }
    }
    for (int i = chosen - 1; i >= 0; i--) /* transfers of the same sectors keep their order */
        if (overlap(&d->queue[i], &d->queue[chosen]))
            chosen = i;
    return chosen;
}

static void begin_transfer(struct disk *d, double at)
{
    d->active = choose_transfer(d, at);
    double moving_s = positioning_s(d, &d->queue[d->active], at);

    sizes[FILE_SEEKS] += moving_s > EPSILON_S;
    d->ends_at = at + moving_s + transfer_s(d->queue[d->active].bytes);
}

/* The next one begins at the same time of the disks, so a late wake-up of this process costs them nothing that was queued. */
static void end_transfer(struct disk *d)
{
    struct transfer *t = &d->queue[d->active];
    struct request *r = t->request;
    bool is_first_mirror = (d - disks) % 2 == 0;

    d->head = t->position + t->bytes;
    d->last_operation = r->operation;
    r->bytes_left -= t->bytes;
    if (r->fuse == NULL)
        cached_bytes -= t->bytes;
    if (r->operation == WRITE) {
        sizes[FILE_BACKLOG] -= t->bytes;
        sizes[FILE_WRITTEN] += is_first_mirror ? t->bytes : 0;
    }
    d->count--;
    memmove(t, t + 1, (size_t)(d->count - d->active) * sizeof *t);
    if (d->count > 0)
        begin_transfer(d, d->ends_at);
}

static void add_transfer(struct disk *d, struct transfer t)
{
    d->queue[d->count++] = t;
    t.request->bytes_left += t.bytes;
    if (d->count == 1)
        begin_transfer(d, t.request->arrived_at);
}

/* The cache absorbs the first bytes of t if they are still waiting there. */
static void add_write(struct disk *d, struct transfer t)
{
    for (int i = 0; i < d->count; i++) {
        const struct transfer *cached = &d->queue[i];

        if (i == d->active || cached->request->operation != WRITE || cached->position > t.position || !overlap(cached, &t))
            continue;
        off_t absorbed = cached->position + cached->bytes - t.position;

        if (absorbed >= t.bytes)
            return;
        t.position += absorbed;
        t.bytes -= absorbed;
    }
    sizes[FILE_BACKLOG] += t.bytes;
    add_transfer(d, t);
}

/* ---- the array ---- */

static bool continues_queue(const struct disk *d, off_t position)
{
    if (d->count == 0)
        return d->head == position;
    return d->queue[d->count - 1].position + d->queue[d->count - 1].bytes == position;
}

static int count_reads(const struct disk *d)
{
    int count = 0;

    for (int i = 0; i < d->count; i++)
        count += d->queue[i].request->operation == READ;
    return count;
}

static struct disk *choose_mirror(struct disk pair[2], off_t position)
{
    if (continues_queue(&pair[0], position))
        return &pair[0];
    if (continues_queue(&pair[1], position) || count_reads(&pair[1]) < count_reads(&pair[0]))
        return &pair[1];
    return &pair[0];
}

static void add_transfers(struct request *r)
{
    off_t end = r->offset + r->bytes;

    for (off_t at = r->offset; at < end; at += bytes_in_chunk(at, end)) {
        struct disk *pair = &disks[at / CHUNK_BYTES % 2 * 2];
        struct transfer t = {
            .request = r, .position = at / (2 * CHUNK_BYTES) * CHUNK_BYTES + at % CHUNK_BYTES, .bytes = bytes_in_chunk(at, end)};

        if (r->operation == READ) {
            add_transfer(choose_mirror(pair, t.position), t);
        } else {
            add_write(&pair[0], t);
            add_write(&pair[1], t);
        }
    }
}

static int longest_queue(void)
{
    int count = 0;

    for (int i = 0; i < DISKS; i++)
        count = disks[i].count > count ? disks[i].count : count;
    return count;
}

/* Runs the disks up to `at`, and returns when the next transfer ends, or INFINITY. */
static double run_disks(double at)
{
    double next_at = INFINITY;

    for (struct disk *d = disks; d < disks + DISKS; d++) {
        while (d->count > 0 && d->ends_at <= at)
            end_transfer(d);
        if (d->count > 0)
            next_at = fmin(next_at, d->ends_at);
    }
    return next_at;
}

/* ---- requests ---- */

static void send_content(const struct request *r)
{
    struct iovec parts[REQUEST_CHUNKS];
    off_t end = r->offset + r->bytes;
    int count = 0;

    for (off_t at = r->offset; at < end && count < REQUEST_CHUNKS; at += bytes_in_chunk(at, end))
        parts[count++] = (struct iovec){.iov_base = content_at(at), .iov_len = (size_t)bytes_in_chunk(at, end)};
    fuse_reply_iov(r->fuse, parts, count);
}

static void answer(struct request *r)
{
    if (r->operation == READ)
        send_content(r);
    else if (r->operation == WRITE)
        fuse_reply_write(r->fuse, (size_t)r->bytes);
    else
        fuse_reply_err(r->fuse, 0);
    r->fuse = NULL;
    cached_bytes += r->bytes_left;
}

static bool fits_into_cache(const struct request *r)
{
    off_t cache_bytes = sizes[FILE_CONTROLLER] != 0 ? BATTERY_BYTES : CACHE_BYTES;

    return cached_bytes + r->bytes_left <= DISKS * cache_bytes && longest_queue() <= CACHE_SEGMENTS;
}

/* Writes enter the cache in their order. */
static void answer_due_requests(void)
{
    bool is_dirty = false, is_full = false;

    for (requests_end = &requests; *requests_end != NULL;) {
        struct request *r = *requests_end;
        bool is_due = r->bytes_left == 0;

        if (r->operation == FLUSH)
            is_due = !is_dirty || sizes[FILE_CONTROLLER] != 0;
        else if (r->operation == WRITE && r->fuse != NULL && !is_full)
            is_due |= fits_into_cache(r);
        if (is_due && r->fuse != NULL)
            answer(r);
        is_full |= r->operation == WRITE && r->fuse != NULL;
        is_dirty |= r->operation == WRITE && r->bytes_left > 0;
        if (r->fuse == NULL && r->bytes_left == 0) {
            *requests_end = r->next;
            free(r);
        } else {
            requests_end = &r->next;
        }
    }
}

/* Returns false if the request was rejected. */
static bool submit(fuse_req_t fuse, enum operation operation, off_t offset, off_t bytes)
{
    if (offset + bytes > sizes[FILE_DISK]) {
        fuse_reply_err(fuse, ENOSPC);
        return false;
    }
    struct request *r = malloc(sizeof *r);

    if (r == NULL) {
        fuse_reply_err(fuse, ENOMEM);
        return false;
    }
    *r = (struct request){.fuse = fuse, .operation = operation, .offset = offset, .bytes = bytes, .arrived_at = now()};
    *requests_end = r;
    requests_end = &r->next;
    (void)run_disks(r->arrived_at);
    add_transfers(r);
    return true;
}

/* ---- FUSE ---- */

static void on_read(fuse_req_t request, fuse_ino_t, size_t bytes, off_t offset, struct fuse_file_info *)
{
    if (submit(request, READ, offset, (off_t)bytes))
        sizes[FILE_READ] += (off_t)bytes;
}

static void on_write(fuse_req_t request, fuse_ino_t, const char *data, size_t bytes, off_t offset, struct fuse_file_info *)
{
    off_t end = offset + (off_t)bytes;

    if (!submit(request, WRITE, offset, (off_t)bytes))
        return;
    for (off_t at = offset; at < end; at += bytes_in_chunk(at, end))
        memcpy(content_at(at), data + (at - offset), (size_t)bytes_in_chunk(at, end));
}

static void on_fsync(fuse_req_t request, fuse_ino_t, int, struct fuse_file_info *)
{
    if (submit(request, FLUSH, 0, 0))
        sizes[FILE_FLUSHES]++;
}

static struct stat attributes_of(fuse_ino_t inode)
{
    mode_t mode = inode == FUSE_ROOT_ID ? S_IFDIR | 0700 : S_IFREG | 0600;

    return (struct stat){.st_ino = inode, .st_mode = mode, .st_nlink = 1, .st_size = sizes[inode]};
}

static void on_lookup(fuse_req_t request, fuse_ino_t, const char *name)
{
    for (fuse_ino_t inode = FILE_DISK; inode < FILE_END; inode++) {
        if (strcmp(name, names[inode]) == 0) {
            fuse_reply_entry(request, &(struct fuse_entry_param){.ino = inode, .attr = attributes_of(inode)});
            return;
        }
    }
    fuse_reply_err(request, ENOENT);
}

static void on_getattr(fuse_req_t request, fuse_ino_t inode, struct fuse_file_info *)
{
    struct stat attributes = attributes_of(inode);

    fuse_reply_attr(request, &attributes, inode == FILE_DISK ? 3600 : 0);
}

static void on_setattr(fuse_req_t request, fuse_ino_t inode, struct stat *attributes, int changed, struct fuse_file_info *file)
{
    bool is_truncated = (changed & FUSE_SET_ATTR_SIZE) != 0;

    if (is_truncated && inode == FILE_SLOWDOWN) {
        changed_at = now();
        changed_real_at = real_now();
    }
    if (is_truncated && (inode == FILE_CONTROLLER || inode == FILE_SLOWDOWN || inode == FILE_MBPS))
        sizes[inode] = attributes->st_size;
    if (is_truncated && inode == FILE_DISK) {
        memset(chunks, 0, (size_t)(sizes[FILE_DISK] / CHUNK_BYTES) * sizeof *chunks);
        memory_used = 0;
    }
    on_getattr(request, inode, file);
}

static void on_init(void *, struct fuse_conn_info *connection)
{
    connection->max_background = QUEUE_DEPTH;
    connection->congestion_threshold = QUEUE_DEPTH;
}

static void serve(struct fuse_session *session)
{
    struct fuse_buf buffer = {.mem = NULL};

    while (!fuse_session_exited(session)) {
        double next_at = run_disks(now());

        answer_due_requests();
        double pause_s = fmax(0, fmin(IDLE_S, (next_at - now()) * (double)sizes[FILE_SLOWDOWN]));
        struct timespec pause = {.tv_nsec = (long)(pause_s * 1e9)};
        struct pollfd device = {.fd = fuse_session_fd(session), .events = POLLIN};
        bool has_room = longest_queue() + REQUEST_CHUNKS <= TRANSFERS_MAX;

        if (ppoll(&device, has_room ? 1 : 0, &pause, NULL) <= 0)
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
