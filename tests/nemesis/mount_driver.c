/* Stands in for the kernel and FUSE, so that the core of a mount runs in the simulation.
 *
 * usage: mount_driver MASTERS FILE_SYSTEM MOUNT_POINT PORT
 *
 * MOUNT_KEY_FILE in the environment has the effect of -keyFile, MOUNT_LOOPS that of -loops, and DFS_DATACENTER that of -dataCenter.
 * MOUNT_NO_LEASES leaves out the leases on directories, as release 0.6.0 does, and MOUNT_OLD_KERNEL the expiry of names, as
 * Linux 6.1. MOUNT_BUFFER_BYTES sets the size of the write buffer.  A file of more than FILE_BYTES_MAX must be opened with
 * O_DIRECT.  MOUNT_WRITEBACK has the effect of `-o writeback`, and MOUNT_LIMITED that of `-o limited`.
 *
 * Each connection to PORT is a thread of an application, with at most one open file.  It sends the system
 * calls of kit/fs/calls.py.  Like Linux, the driver caches names, sizes and pages for as long as the core allows.  The threads are
 * coroutines on the mount's loop. */
#include <event2/event.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <ucontext.h>
#include <unistd.h>

#include "cli/fs/fs_key_file.h"
#include "cli/fs/fs_open.h"
#include "cli/machine/key_socket.h"
#include "cli/mount/mount_source.h"
#include "gateway/fs/base/acl.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_workers.h"
#include "net/site.h"
#include "net/sys/clock.h"

#define WORKER_CONNECTIONS  16u
#define PAGE_BYTES          4096u
#define FILE_BYTES_MAX      (512u << 10)
#define INODE_BUCKETS       4093u
#define READ_PAGES          32u
#define LISTED_ENTRIES      200u /* of one request */
#define STACK_BYTES         (512u << 10)
#define BUFFER_BYTES        (256u << 10) /* so small that some writes wait for room */
#define INVALIDATION_US_MAX 3000u
#define LOCK_POLL_US        10000u
#define REQUEST_TIMEOUT_MS  10000u
#define START_PATIENCE_MS   60000u

/* Starts an operation of the core, and evaluates to its error. */
#define CALL_MOUNT(t, operation, ...) (operation(mount, begin(t), __VA_ARGS__), suspend(t), (t)->error)

enum call_kind {
    CALL_OPEN,
    CALL_READ,
    CALL_WRITE,
    CALL_LOCK,
    CALL_CLOSE,
    CALL_RENAME,
    CALL_TRUNCATE,
    CALL_LOCK_RANGE,
    CALL_UNLINK,
    CALL_MKDIR,
    CALL_RMDIR,
    CALL_FSYNC,
    CALL_SET_ATTRIBUTES,
    CALL_GET_ACL,
    CALL_SET_ACL,
    CALL_READ_DIRECT,
    CALL_LIST,
    CALL_LINK,
    CALL_STAT,
    CALL_CHMOD,
    CALL_CHOWN
};

/* `bytes` of data follow.  In a response, `argument` is the errno. */
struct message {
    uint32_t kind, argument, bytes;
};

struct inode {
    uint64_t id, size, valid_until_ms;
    uint64_t attributes_event, pages_event; /* a response to a request from before these is not cached */
    uint32_t running_reads;
    bool is_invalidating; /* it waits for those reads, whose pages are locked */
    bool is_locked;       /* a thread is changing a name in this directory */
    bool has_page[FILE_BYTES_MAX / PAGE_BYTES];
    char *pages;
    struct inode *next;
};

struct name {
    uint64_t directory;
    char *text;
    struct inode *inode;
    uint64_t valid_until_ms;
    struct name *next;
};

struct thread {
    int fd;
    ucontext_t context, loop_context;
    struct mount_request request;
    uint64_t request_event;
    int error;
    uint32_t fetched_bytes;
    uint32_t listed_bytes, listed_entries; /* in `data`; of the last request */
    uint64_t next_offset;

    struct inode *inode; /* of the open file */
    struct mount_handle *handle;
    int flags;

    char fetched[READ_PAGES * PAGE_BYTES], data[FILE_BYTES_MAX + 1], stack[STACK_BYTES];
};

static struct event_base *base;
static struct mount *mount;
static struct thread *running;
static struct inode *inodes[INODE_BUCKETS];
static struct name *names;
static uint64_t root_id; /* of the file system or of the subvolume */
static uint64_t last_event, rename_event;

static void *allocate(size_t bytes)
{
    void *p = calloc(1, bytes);

    CHECK(p != NULL);
    return p;
}

/* ---- threads ---- */

static void resume(int, short, void *arg)
{
    running = arg;
    CHECK(swapcontext(&running->loop_context, &running->context) == 0);
}

static void suspend(struct thread *t)
{
    CHECK(swapcontext(&t->context, &t->loop_context) == 0);
}

static void on_done(struct mount_request *r, int error)
{
    struct thread *t = CONTAINER_OF(r, struct thread, request);

    t->error = error;
    t->fetched_bytes = (uint32_t)r->data.n;
    if (r->data.n > 0)
        memcpy(t->fetched, r->data.p, r->data.n);
    CHECK(event_base_once(base, -1, EV_TIMEOUT, resume, t, NULL) == 0);
}

static bool add_entry(struct mount_request *r, const struct mount_dirent *entry);

static struct mount_request *begin(struct thread *t)
{
    t->request = (struct mount_request){.done = on_done, .add_entry = add_entry, .thread = (uint32_t)t->fd};
    t->request_event = last_event;
    return &t->request;
}

/* ---- the cache ---- */

static struct inode *inode_of(uint64_t id)
{
    struct inode **bucket = &inodes[id % INODE_BUCKETS];
    struct inode *n;

    for (n = *bucket; n != NULL; n = n->next)
        if (n->id == id)
            return n;
    n = allocate(sizeof *n);
    *n = (struct inode){id, .pages = allocate(FILE_BYTES_MAX), .next = *bucket};
    *bucket = n;
    return n;
}

static struct name *name_of(uint64_t directory, const char *text, size_t length)
{
    struct name *name;

    for (name = names; name != NULL; name = name->next)
        if (name->directory == directory && bytes_eq(bytes_str(name->text), bytes_of(text, length)))
            return name;
    name = allocate(sizeof *name);
    *name = (struct name){directory, strndup(text, length), .next = names};
    return names = name;
}

static void drop_attributes(struct inode *n)
{
    n->valid_until_ms = 0;
    n->attributes_event = ++last_event;
}

static void drop_pages(struct inode *n)
{
    memset(n->has_page, 0, sizeof n->has_page);
    n->pages_event = ++last_event;
}

static void end_invalidation(struct inode *n)
{
    if (!n->is_invalidating || n->running_reads > 0)
        return;
    n->is_invalidating = false;
    if (*mount_least_size(mount, n->id) > n->size) {
        n->size = *mount_least_size(mount, n->id);
        drop_attributes(n);
    }
    mount_invalidated(mount, n->id);
}

static void on_invalidation_due(int, short, void *arg)
{
    struct inode *n = arg;

    drop_attributes(n);
    drop_pages(n);
    n->is_invalidating = true;
    end_invalidation(n);
}

static void invalidate(void *, uint64_t id)
{
    const struct timeval delay = {0, randombytes_uniform(2) * randombytes_uniform(INVALIDATION_US_MAX)};

    CHECK(event_base_once(base, -1, EV_TIMEOUT, on_invalidation_due, inode_of(id), &delay) == 0);
}

static void on_outdated_attributes(void *, uint64_t id)
{
    drop_attributes(inode_of(id));
}

struct expiry {
    struct name *name;
    struct mount_recall *recall;
};

/* Like Linux, it waits for the lock of the directory. */
static void on_expiry_due(int, short, void *arg)
{
    const struct timeval delay = {.tv_usec = LOCK_POLL_US};
    struct expiry *e = arg;

    if (inode_of(e->name->directory)->is_locked) {
        CHECK(event_base_once(base, -1, EV_TIMEOUT, on_expiry_due, e, &delay) == 0);
        return;
    }
    e->name->valid_until_ms = 0;
    mount_name_expired(e->recall, true);
    free(e);
}

static bool expire_name(void *, uint64_t directory, const char *text, struct mount_recall *recall)
{
    const struct timeval delay = {.tv_usec = randombytes_uniform(INVALIDATION_US_MAX)};

    if (getenv("MOUNT_OLD_KERNEL") != NULL)
        return false;
    struct expiry *e = allocate(sizeof *e);

    *e = (struct expiry){.name = name_of(directory, text, strlen(text)), .recall = recall};
    CHECK(event_base_once(base, -1, EV_TIMEOUT, on_expiry_due, e, &delay) == 0);
    return true;
}

static void on_expired_pages(void *, uint64_t id, uint64_t offset, uint64_t end)
{
    struct inode *n = inode_of(id);

    drop_attributes(n);
    for (uint64_t at = offset; at < min_u64(end, FILE_BYTES_MAX); at += PAGE_BYTES)
        n->has_page[at / PAGE_BYTES] = false;
}

/* Linux keeps the size that it has if the inode was changed or invalidated during the request. */
static struct inode *take_entry(const struct thread *t, const struct mount_entry *e)
{
    struct inode *n = inode_of(e->id);

    if (n->attributes_event > t->request_event)
        return n;
    if (n->size != (uint64_t)e->attributes.st_size)
        drop_pages(n);
    n->size = (uint64_t)e->attributes.st_size;
    n->valid_until_ms = clock_mono_ms() + e->timeout_ms;
    n->attributes_event = ++last_event;
    CHECK(n->size <= FILE_BYTES_MAX || (t->flags & O_DIRECT) != 0);
    return n;
}

static struct inode *take_attributes(const struct thread *t)
{
    return take_entry(t, &t->request.entry);
}

/* Linux locks the directory instead, so that no lookup overlaps a change of a name. */
static void take_name(const struct thread *t, struct name *name)
{
    name->inode = take_attributes(t);
    name->valid_until_ms = rename_event > t->request_event ? 0 : clock_mono_ms() + t->request.entry.name_timeout_ms;
}

static bool add_entry(struct mount_request *r, const struct mount_dirent *entry)
{
    struct thread *t = CONTAINER_OF(r, struct thread, request);
    size_t length = strlen(entry->name);

    if (t->listed_entries == LISTED_ENTRIES)
        return false;
    CHECK(t->listed_bytes + length < FILE_BYTES_MAX);
    memcpy(t->data + t->listed_bytes, entry->name, length + 1);
    t->listed_bytes += (uint32_t)length + 1;
    t->listed_entries++;
    t->next_offset = entry->next_offset;
    if (entry->entry.id == 0 || rename_event > t->request_event)
        return true;
    struct name *name = name_of(t->inode->id, entry->name, length);

    name->inode = take_entry(t, &entry->entry);
    name->valid_until_ms = clock_mono_ms() + entry->entry.name_timeout_ms;
    return true;
}

static int resolve(struct thread *t, struct name *name, bool trusts_cache)
{
    if (trusts_cache && clock_mono_ms() < name->valid_until_ms)
        return 0;
    if (CALL_MOUNT(t, mount_lookup, name->directory, name->text) == 0)
        take_name(t, name);
    else
        name->valid_until_ms = 0;
    return t->error;
}

/* Resolves the directories of a path, and returns its last name. */
static int walk(struct thread *t, const char *path, bool trusts_cache, struct name **out)
{
    for (uint64_t directory = root_id;; directory = (*out)->inode->id) {
        size_t length = strcspn(path, "/");

        *out = name_of(directory, path, length);
        if (path[length] == '\0')
            return 0;
        if (resolve(t, *out, trusts_cache) != 0)
            return t->error;
        path += length + 1;
    }
}

static void drop_name(struct name *name)
{
    name->valid_until_ms = 0;
    rename_event = ++last_event;
}

/* Linux holds these locks from the lookup of the last name until its change has ended.  Both may be the same directory. */
static void lock_directories(struct thread *t, uint64_t first, uint64_t second)
{
    const struct timeval delay = {.tv_usec = LOCK_POLL_US};

    while (inode_of(first)->is_locked || inode_of(second)->is_locked) {
        CHECK(event_base_once(base, -1, EV_TIMEOUT, resume, t, &delay) == 0);
        suspend(t);
    }
    inode_of(first)->is_locked = true;
    inode_of(second)->is_locked = true;
}

static void unlock_directories(uint64_t first, uint64_t second)
{
    inode_of(first)->is_locked = false;
    inode_of(second)->is_locked = false;
}

/* ---- system calls; each returns an errno ---- */

static int resolve_or_create(struct thread *t, struct name *name, bool trusts_cache, bool *is_created)
{
    lock_directories(t, name->directory, name->directory);
    int error = resolve(t, name, trusts_cache);

    if (error == ENOENT) {
        error = CALL_MOUNT(t, mount_create, name->directory, name->text, 0644, t->flags);
        *is_created = error == 0;
    }
    if (*is_created)
        take_name(t, name);
    unlock_directories(name->directory, name->directory);
    return error;
}

static int open_once(struct thread *t, const char *path, bool trusts_cache)
{
    struct name *name;
    int error = walk(t, path, trusts_cache, &name);

    if (error != 0)
        return error;
    bool is_created = false;

    if ((t->flags & O_CREAT) != 0)
        error = resolve_or_create(t, name, trusts_cache, &is_created);
    else
        error = resolve(t, name, trusts_cache);
    if (error != 0)
        return error;
    t->inode = name->inode;
    if (is_created)
        return 0;
    return CALL_MOUNT(t, mount_open, t->inode->id, t->flags);
}

static int open_file(struct thread *t, const char *path, int flags)
{
    t->flags = flags;
    int error = open_once(t, path, true);

    if (error == ESTALE)
        error = open_once(t, path, false);
    if (error != 0)
        return error;
    t->handle = t->request.handle;
    CHECK(t->request.bypasses_pages == ((flags & O_APPEND) != 0));
    if (!t->request.keeps_pages)
        drop_pages(t->inode);
    return 0;
}

/* Reads the missing pages from `first` on into t->data.  A short read shows where the file ends. */
static int fetch_pages(struct thread *t, uint32_t first, uint32_t *end)
{
    struct inode *n = t->inode;
    uint32_t offset = first * PAGE_BYTES, count = 1;

    while (count < READ_PAGES && offset + count * PAGE_BYTES < n->size && !n->has_page[first + count])
        count++;
    uint32_t bytes = count * PAGE_BYTES;

    n->running_reads++;
    int error = CALL_MOUNT(t, mount_read, t->handle, offset, bytes);

    n->running_reads--;
    end_invalidation(n);
    if (error != 0)
        return error;
    memset(t->fetched + t->fetched_bytes, 0, bytes - t->fetched_bytes);
    memcpy(t->data + *end, t->fetched + (*end - offset), offset + bytes - *end);
    if (t->fetched_bytes < bytes && offset + t->fetched_bytes < n->size && n->attributes_event <= t->request_event) {
        n->size = offset + t->fetched_bytes;
        n->attributes_event = ++last_event;
    }
    if (n->pages_event <= t->request_event) {
        memcpy(n->pages + offset, t->fetched, bytes);
        memset(n->has_page + first, true, count);
    }
    *end = (uint32_t)max_u64(*end, min_u64(offset + bytes, n->size));
    return 0;
}

/* One read() into a large buffer, which continues at *end. */
static int read_once(struct thread *t, uint32_t *end)
{
    struct inode *n = t->inode;

    if (clock_mono_ms() >= n->valid_until_ms) {
        if (CALL_MOUNT(t, mount_get_attributes, n->id) != 0)
            return t->error;
        take_attributes(t);
    }
    while (*end < n->size) {
        uint32_t page = *end / PAGE_BYTES, next = (uint32_t)min_u64((page + 1) * PAGE_BYTES, n->size);

        if (n->has_page[page]) {
            memcpy(t->data + *end, n->pages + *end, next - *end);
            *end = next;
        } else if (fetch_pages(t, page, end) != 0 && fetch_pages(t, page, end) != 0) { /* the first is the read-ahead */
            return t->error;
        }
    }
    return 0;
}

static int read_file(struct thread *t, uint32_t *end)
{
    for (;;) {
        uint32_t start = *end;
        int error = read_once(t, end);

        if (error != 0 || *end == start)
            return error;
    }
}

static int read_direct(struct thread *t, uint64_t offset, uint32_t *response_bytes)
{
    if (CALL_MOUNT(t, mount_read, t->handle, offset, sizeof t->fetched) != 0)
        return t->error;
    memcpy(t->data, t->fetched, t->fetched_bytes);
    *response_bytes = t->fetched_bytes;
    return 0;
}

/* The names of the open directory, each with a NUL. */
static int list_directory(struct thread *t, uint32_t *response_bytes)
{
    t->listed_bytes = 0;
    t->next_offset = 0;
    do {
        t->listed_entries = 0;
        if (CALL_MOUNT(t, mount_list, t->handle, t->next_offset, true) != 0)
            return t->error;
    } while (t->listed_entries != 0);
    *response_bytes = t->listed_bytes;
    return 0;
}

static int write_file(struct thread *t, uint64_t offset, struct bytes data)
{
    struct inode *n = t->inode;
    bool appends = (t->flags & O_APPEND) != 0;
    bool is_direct = (t->flags & O_DIRECT) != 0;

    offset = appends ? n->size : offset;
    CHECK(offset + data.n <= FILE_BYTES_MAX || is_direct);
    if (is_direct) {
        drop_pages(n);
    } else if (!appends) {
        memcpy(n->pages + offset, data.p, data.n);
        n->pages_event = ++last_event;
    }
    if (CALL_MOUNT(t, mount_write, t->handle, offset, data, t->flags) == 0)
        n->size = max_u64(n->size, offset + data.n);
    else
        drop_pages(n);
    drop_attributes(n);
    return t->error;
}

static int lock_file(struct thread *t, short type)
{
    const struct mount_lock lock = {type, .is_flock = true, .owner = (uintptr_t)t->handle, .last = INT64_MAX};

    return CALL_MOUNT(t, mount_set_lock, t->handle, &lock, true);
}

static int lock_range(struct thread *t, short type)
{
    const struct mount_lock lock = {type, .owner = (uint64_t)t->fd};

    return CALL_MOUNT(t, mount_set_lock, t->handle, &lock, true);
}

/* Linux always adopts the size in this response. */
static int truncate_file(struct thread *t, uint64_t size)
{
    const struct mount_attributes attributes = {.sets_size = true, .size = size, .handle = t->handle};

    if (CALL_MOUNT(t, mount_set_attributes, t->inode->id, &attributes) != 0)
        return t->error;
    t->inode->size = (uint64_t)t->request.entry.attributes.st_size;
    drop_attributes(t->inode);
    drop_pages(t->inode);
    return 0;
}

/* As tar does, with one request each for the times, the owner and the mode. */
static int set_attributes(struct thread *t, uint32_t mode)
{
    static const uint32_t masks[] = {FS_SET_ATIME | FS_SET_MTIME, FS_SET_UID | FS_SET_GID, FS_SET_MODE};

    for (size_t i = 0; i < ARRAY_LEN(masks); i++) {
        const struct mount_attributes attributes = {.mask = masks[i], .mode = mode};

        if (CALL_MOUNT(t, mount_set_attributes, t->inode->id, &attributes) != 0)
            return t->error;
    }
    return 0;
}

static int set_access(struct thread *t, const struct mount_attributes *attributes)
{
    return CALL_MOUNT(t, mount_set_attributes, t->inode->id, attributes);
}

static int get_status(struct thread *t, uint32_t *response_bytes)
{
    if (CALL_MOUNT(t, mount_get_attributes, t->inode->id) != 0)
        return t->error;
    const struct stat *st = &t->request.entry.attributes;
    const uint32_t status[] = {st->st_mode, st->st_uid, st->st_gid};

    memcpy(t->data, status, sizeof status);
    *response_bytes = sizeof status;
    return 0;
}

static const char *acl_name(uint32_t is_default)
{
    return is_default != 0 ? FS_DEFAULT_ACL_XATTR : FS_ACCESS_ACL_XATTR;
}

static int get_acl(struct thread *t, const char *name, uint32_t *response_bytes)
{
    if (CALL_MOUNT(t, mount_get_acl, t->inode->id, name) != 0)
        return t->error;
    memcpy(t->data, t->fetched, t->fetched_bytes);
    *response_bytes = t->fetched_bytes;
    return 0;
}

static int set_acl(struct thread *t, const char *name, struct bytes value)
{
    return CALL_MOUNT(t, mount_set_acl, t->inode->id, name, &value);
}

static int close_file(struct thread *t)
{
    int error = CALL_MOUNT(t, mount_close, t->handle, (uint64_t)t->fd);

    mount_release(mount, t->handle);
    t->handle = NULL;
    return error;
}

static int rename_file(struct thread *t, const char *path, const char *new_path)
{
    struct name *from, *to;

    if (walk(t, path, true, &from) != 0 || walk(t, new_path, true, &to) != 0)
        return t->error;
    lock_directories(t, from->directory, to->directory);
    int error = resolve(t, from, true);

    if (error == 0)
        error = CALL_MOUNT(t, mount_rename, from->directory, from->text, to->directory, to->text, 0);
    if (error == 0) {
        to->inode = from->inode;
        to->valid_until_ms = from->valid_until_ms;
        drop_name(from);
    }
    unlock_directories(from->directory, to->directory);
    return error;
}

static int link_file(struct thread *t, const char *path, const char *new_path)
{
    struct name *from, *to;

    if (walk(t, path, true, &from) != 0 || resolve(t, from, true) != 0 || walk(t, new_path, true, &to) != 0)
        return t->error;
    lock_directories(t, to->directory, to->directory);
    int error = CALL_MOUNT(t, mount_link, from->inode->id, to->directory, to->text);

    if (error == 0)
        take_name(t, to);
    unlock_directories(to->directory, to->directory);
    return error;
}

static int remove_name(struct thread *t, const char *path, bool is_directory)
{
    struct name *name;
    int error = walk(t, path, true, &name);

    if (error != 0)
        return error;
    lock_directories(t, name->directory, name->directory);
    error = resolve(t, name, true);
    if (error == 0)
        error = CALL_MOUNT(t, mount_unlink, name->directory, name->text, is_directory);
    if (error == 0)
        drop_name(name);
    unlock_directories(name->directory, name->directory);
    return error;
}

static int make_directory(struct thread *t, const char *path)
{
    struct name *name;
    int error = walk(t, path, true, &name);

    if (error != 0)
        return error;
    lock_directories(t, name->directory, name->directory);
    error = resolve(t, name, false);
    if (error == 0)
        error = EEXIST;
    if (error == ENOENT)
        error = CALL_MOUNT(t, mount_make, name->directory, name->text, S_IFDIR | 0755, 0, NULL);
    if (error == 0)
        take_name(t, name);
    unlock_directories(name->directory, name->directory);
    return error;
}

/* ---- connections ---- */

static int run_call(struct thread *t, const struct message *call, uint32_t *response_bytes)
{
    t->data[call->bytes] = '\0';
    switch ((enum call_kind)call->kind) {
    case CALL_OPEN:
        return open_file(t, t->data, (int)call->argument);
    case CALL_READ:
        return read_file(t, response_bytes);
    case CALL_READ_DIRECT:
        return read_direct(t, call->argument, response_bytes);
    case CALL_LIST:
        return list_directory(t, response_bytes);
    case CALL_LINK:
        return link_file(t, t->data, t->data + strlen(t->data) + 1);
    case CALL_WRITE:
        return write_file(t, call->argument, bytes_of(t->data, call->bytes));
    case CALL_LOCK:
        return lock_file(t, call->argument != 0 ? F_WRLCK : F_UNLCK);
    case CALL_CLOSE:
        return close_file(t);
    case CALL_RENAME:
        return rename_file(t, t->data, t->data + strlen(t->data) + 1);
    case CALL_TRUNCATE:
        return truncate_file(t, call->argument);
    case CALL_LOCK_RANGE:
        return lock_range(t, call->argument != 0 ? F_WRLCK : F_RDLCK);
    case CALL_UNLINK:
    case CALL_RMDIR:
        return remove_name(t, t->data, call->kind == CALL_RMDIR);
    case CALL_MKDIR:
        return make_directory(t, t->data);
    case CALL_FSYNC:
        return CALL_MOUNT(t, mount_sync, t->handle);
    case CALL_SET_ATTRIBUTES:
        return set_attributes(t, call->argument);
    case CALL_STAT:
        return get_status(t, response_bytes);
    case CALL_CHMOD:
        return set_access(t, &(struct mount_attributes){.mask = FS_SET_MODE, .mode = call->argument});
    case CALL_CHOWN:
        return set_access(
            t, &(struct mount_attributes){.mask = FS_SET_UID | FS_SET_GID, .uid = call->argument, .gid = call->argument});
    case CALL_GET_ACL:
        return get_acl(t, acl_name(call->argument), response_bytes);
    case CALL_SET_ACL:
        return set_acl(t, acl_name(call->argument), bytes_of(t->data, call->bytes));
    }
    return ENOSYS;
}

/* Returns false at the end of the connection. */
static bool transfer(struct thread *t, short direction, void *buffer, size_t bytes)
{
    for (size_t done = 0; done < bytes;) {
        char *p = (char *)buffer + done;
        ssize_t n = direction == EV_READ ? recv(t->fd, p, bytes - done, 0) : send(t->fd, p, bytes - done, 0);

        if (n > 0) {
            done += (size_t)n;
        } else if (n == -1 && errno == EAGAIN) {
            CHECK(event_base_once(base, t->fd, direction, resume, t, NULL) == 0);
            suspend(t);
        } else {
            return false;
        }
    }
    return true;
}

/* The descriptor stays open, so that no other thread gets the same id. */
static void serve(void)
{
    struct thread *t = running;
    struct message call;

    while (transfer(t, EV_READ, &call, sizeof call) && call.bytes <= FILE_BYTES_MAX && transfer(t, EV_READ, t->data, call.bytes)) {
        struct message response = {0};

        response.argument = (uint32_t)run_call(t, &call, &response.bytes);
        if (!transfer(t, EV_WRITE, &response, sizeof response) || !transfer(t, EV_WRITE, t->data, response.bytes))
            return;
    }
}

static void on_connection(int listener, short events, void *)
{
    struct thread *t = allocate(sizeof *t);

    t->fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK);
    CHECK(t->fd != -1 && getcontext(&t->context) == 0);
    t->context.uc_stack = (stack_t){.ss_sp = t->stack, .ss_size = sizeof t->stack};
    t->context.uc_link = &t->loop_context;
    makecontext(&t->context, serve, 0);
    resume(t->fd, events, t);
}

static void on_started(struct mount_request *, int error)
{
    CHECK(error == 0);
}

static void listen_on(const char *port)
{
    const struct sockaddr_in address = {AF_INET, htons((uint16_t)strtoul(port, NULL, 10)), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);

    CHECK(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0);
    CHECK(bind(fd, (const struct sockaddr *)&address, sizeof address) == 0 && listen(fd, SOMAXCONN) == 0);
    CHECK(event_add(event_new(base, fd, EV_READ | EV_PERSIST, on_connection, NULL), NULL) == 0);
}

/* It runs until it is killed. */
/* As a mount on a node does. */
static void take_local_key(const char *masters)
{
    struct key_search s = {.masters = masters};

    CHECK(!key_socket_find(&s) || dfs_key_use(&s.key) == 0);
}

int main(int argc, char **argv)
{
    static struct mount_source source;
    const struct journal_admin *admin = &source.fs.client.admin;

    CHECK(argc == 5 && sodium_init() != -1 && mount_source_parse(&source, argv[2]));
    const struct tool_options tool = {.server = argv[1], .timeout_ms = REQUEST_TIMEOUT_MS};
    struct mount_options options = {.host = "driver",
                                    .mount_point = argv[3],
                                    .obeys_limit = getenv("MOUNT_LIMITED") != NULL,
                                    .leases_directories = getenv("MOUNT_NO_LEASES") == NULL,
                                    .writes_back = getenv("MOUNT_WRITEBACK") != NULL,
                                    .buffer_bytes = BUFFER_BYTES,
                                    .invalidate = invalidate,
                                    .drop_attributes = on_outdated_attributes,
                                    .expire_name = expire_name,
                                    .drop_pages = on_expired_pages};
    struct mount_request starting = {.done = on_started};
    const char *key_file = getenv("MOUNT_KEY_FILE");
    const char *site = getenv("DFS_DATACENTER");
    const char *buffer_bytes = getenv("MOUNT_BUFFER_BYTES");
    const char *loops = getenv("MOUNT_LOOPS");
    struct http_workers *workers = NULL;
    char why[KEY_FILE_WHY_MAX];

    if (buffer_bytes != NULL)
        options.buffer_bytes = strtoull(buffer_bytes, NULL, 10);
    site_set(site != NULL ? site : "");
    CHECK(key_file == NULL || fs_key_file_read(key_file, &source.key, why) == 0);
    if (key_file == NULL && getenv("DFS_KEY_PATH") == NULL)
        take_local_key(argv[1]);
    CHECK(mount_source_follow(&source, argv[1]) == 0);
    CHECK(fs_admin_open(&source.fs, "driver", &tool) == 0);
    master_client_set_polling(admin->client.objects->masters);
    CHECK(loops == NULL || http_workers_new("data", (uint32_t)strtoul(loops, NULL, 10), WORKER_CONNECTIONS, &workers) == 0);
    http_client_set_workers(admin->client.objects->http, workers);
    if (mount_source_open(&source, START_PATIENCE_MS, &options) != 0) {
        fprintf(stderr, "%s\n", admin->error);
        mount_source_close(&source, NULL);
        return 1;
    }
    CHECK(mount_new(&options, &mount) == 0);
    base = loop_base(options.objects->loop);
    mount_start(mount, &starting);
    while (starting.entry.id == 0)
        sync_wait_for(admin->sync, &(struct sync_wait){0}, 10);
    root_id = starting.entry.id;
    listen_on(argv[4]);
    return sync_await(admin->sync, &(struct sync_wait){0}, 0);
}
