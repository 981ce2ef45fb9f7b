/* Finds the mount of a path or opens the file system of an address, and passes requests to either. */
#include "cli/fs/user_access.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "cli/fs/fs_key_file.h"
#include "cli/mount/mount_point.h"
#include "gateway/fs/fuse/callers.h"
#include "gateway/fs/fuse/user_packet.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/sys/mounts.h"
#include "net/sys/rand.h"

#define RESULT_BYTES_MAX (4u << 20)

#define FAIL(a, rc, ...) (snprintf((a)->error, sizeof(a)->error, __VA_ARGS__), (rc))

/* ---- arguments ---- */

static bool is_address(const char *text)
{
    return strncmp(text, FS_SCHEME, strlen(FS_SCHEME)) == 0;
}

/* As for rm, a symbolic link at the end is not followed. */
static void resolve(const char *text, char out[PATH_MAX])
{
    char absolute[PATH_MAX], parent[PATH_MAX];

    path_make_absolute(text, absolute);
    char *slash = strrchr(absolute, '/');

    if (slash == NULL || strcmp(slash, "/.") == 0 || strcmp(slash, "/..") == 0 || text[strlen(text) - 1] == '/') {
        path_resolve_existing(absolute, out);
        return;
    }
    *slash = '\0';
    path_resolve_existing(absolute, parent);
    if (snprintf(out, PATH_MAX, "%s/%s", parent, slash + 1) >= PATH_MAX)
        out[0] = '\0';
}

static bool find_mount(const char *text, char path[PATH_MAX], char mount_point[PATH_MAX])
{
    struct existing_mount existing;

    resolve(text, path);
    mount_point_of(MOUNTS_CURRENT, path, mount_point);
    return mount_point[0] != '\0' && mount_point_find(mount_point, &existing);
}

bool user_access_is_in_mount(const char *text)
{
    char path[PATH_MAX], mount_point[PATH_MAX];
    struct fid fid;

    if (text[0] == '\0' || strstr(text, "://") != NULL || fid_parse_spelled(bytes_str(text), &fid) == 0)
        return false;
    return find_mount(text, path, mount_point);
}

/* The "@SNAP" of an address, or an empty view at the end of the file system's name. */
static struct bytes snapshot_part(const char *address)
{
    const char *name = address + strlen(FS_SCHEME), *part = name + strcspn(name, "@/");

    return bytes_of(part, strcspn(part, "/"));
}

bool user_access_names_snapshot(const char *text)
{
    return is_address(text) && snapshot_part(text).n != 0;
}

static const char *parse_address(const char *text, struct fs_address *out)
{
    struct bytes part = snapshot_part(text);
    char plain[2 * PATH_MAX];

    snprintf(plain, sizeof plain, "%.*s%s", (int)(part.p - text), text, part.p + part.n);
    return fs_address_parse(plain, out);
}

const char *user_access_check(const struct tool_options *o, const char *text)
{
    struct fs_address address;

    if (strlen(o->snapshot) >= JOURNAL_NAME_MAX)
        return "the name of the snapshot is too long";
    if (!is_address(text) && !user_access_is_in_mount(text))
        return "expected an address such as fs://NAME/PATH, or a path inside a mount of dfs";
    if (!is_address(text))
        return o->key_file[0] == '\0' ? NULL : "a mount uses its own key, so -keyFile needs an address such as fs://NAME/PATH";
    size_t bytes = snapshot_part(text).n;

    if (bytes == 1 || bytes > JOURNAL_NAME_MAX || (bytes != 0 && o->snapshot[0] != '\0'))
        return "name one snapshot, as fs://NAME@SNAP/PATH or with -snapshot";
    return parse_address(text, &address);
}

/* ---- opening ---- */

static int take_path(struct user_access *a, const char *path)
{
    char address[2 * PATH_MAX];
    struct fs_address parsed;

    snprintf(address, sizeof address, FS_SCHEME "any/%s", path);
    if (fs_address_parse(address, &parsed) != NULL)
        return FAIL(a, EINVAL, "the path is too long, or has '.' or '..' after a directory that does not exist");
    memcpy(a->path, parsed.path, sizeof a->path);
    return 0;
}

/* The highest directory that the user can open, because the trash may have earlier directories with the names of the lower ones. */
static int open_in_mount(struct user_access *a, const char *text)
{
    char path[PATH_MAX];

    if (!find_mount(text, path, a->top))
        return FAIL(a, ENOENT, "it is no longer inside a mount");
    if ((a->received = malloc(RESULT_BYTES_MAX)) == NULL)
        return FAIL(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    for (size_t length = strlen(a->top);; length += 1 + strcspn(path + length + 1, "/")) {
        snprintf(a->top, sizeof a->top, "%.*s", (int)length, path);
        a->fd = open(a->top, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (a->fd != -1)
            return take_path(a, path + length);
        int error = errno;

        if (error != EACCES || path[length] == '\0')
            return FAIL(a, error, "cannot open '%.200s': %s", a->top, strerror(error));
    }
}

static int open_source(struct user_access *a, const char *tool, const struct tool_options *o, struct mount_options *options)
{
    struct mount_source *s = &a->source;
    char why[KEY_FILE_WHY_MAX];

    if (o->key_file[0] != '\0' && fs_key_file_read(o->key_file, &s->key, why) != 0)
        return FAIL(a, DFS_EINVAL, "%.400s", why);
    /* With a key no master is called, so their names need not resolve. */
    const char *masters = s->key.id != 0 ? DEFAULT_MASTER_ADDRESS : o->server;
    int rc = partition_client_open(&s->fs.client, FS_SERVICE, tool, masters, o->timeout_ms);

    a->is_open = rc == 0;
    if (rc == 0)
        rc = mount_source_open(s, 0, options);
    return rc == 0 ? 0 : FAIL(a, rc, "%.600s", s->fs.client.admin.error);
}

static int open_address(struct user_access *a, const char *tool, const struct tool_options *o, const char *text)
{
    struct mount_options options = {.callers = &fuse_callers};
    struct bytes snapshot = snapshot_part(text);
    struct fs_address address;

    (void)parse_address(text, &address);
    if (snapshot.n != 0)
        snprintf(a->snapshot, sizeof a->snapshot, "%.*s", (int)snapshot.n - 1, snapshot.p + 1);
    snprintf(a->source_text, sizeof a->source_text, "%s/%s", address.name, address.path);
    (void)mount_source_parse(&a->source, a->source_text);
    int rc = open_source(a, tool, o, &options);

    if (rc != 0)
        return rc;
    const char *rest = a->source.directory.p; /* a confined key has skipped its subvolume */

    if (options.subvolume != 0 && address.path[0] == '\0')
        return FAIL(a, DFS_EDENIED, "the key is only for a subvolume, so add the name of that to the address");
    snprintf(a->top, sizeof a->top, FS_SCHEME "%.*s", (int)(rest - a->source_text), a->source_text);
    a->root = options.subvolume != 0 ? options.subvolume : FS_ROOT_ID;
    a->partition = options.partition;
    a->file_system = options.file_system;
    a->squashes = options.squashes_root;
    if (mount_new(&options, &a->mount) != 0)
        return FAIL(a, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));
    return take_path(a, rest);
}

int user_access_open(struct user_access *a, const char *tool, const struct tool_options *o, const char *text)
{
    *a = (struct user_access){.fd = -1};
    snprintf(a->snapshot, sizeof a->snapshot, "%s", o->snapshot);
    if (rand_init() != 0)
        return FAIL(a, DFS_EIO, "there is no source of randomness");
    return is_address(text) ? open_address(a, tool, o, text) : open_in_mount(a, text);
}

void user_access_close(struct user_access *a)
{
    if (a->fd != -1)
        close(a->fd);
    free(a->received);
    mount_source_close(&a->source, a->mount);
    if (a->is_open)
        fs_admin_close(&a->source.fs);
}

/* ---- requests ---- */

static int decode_result(struct user_access *a, struct bytes packed)
{
    a->result = arena_unpack(a->arena, &fs__result__descriptor, packed);
    return a->result != NULL ? 0 : EPROTO;
}

/* An ioctl has an eighth of the room of an xattr.  It fetches what this leaves, and reports the errors. */
static void fetch_large_pieces(const struct user_access *a, struct user_packet *packet)
{
    char name[XATTR_NAME_MAX + 1];

    for (ssize_t n; packet->offset < packet->total_bytes; packet->offset += (uint32_t)n) {
        snprintf(name, sizeof name, USER_RESULT_FORMAT, (unsigned long long)packet->ticket, packet->offset);
        n = fgetxattr(a->fd, name, a->received + packet->offset, min_u64(packet->total_bytes - packet->offset, XATTR_SIZE_MAX));
        if (n <= 0)
            return;
    }
}

static int fetch_result(struct user_access *a, struct user_packet *packet)
{
    do {
        packet->length = 0;
        if (ioctl(a->fd, USER_REQUEST_IOCTL, packet) != 0)
            return errno;
        uint32_t total_bytes = packet->total_bytes;

        if (total_bytes > RESULT_BYTES_MAX || packet->offset > total_bytes || packet->length > sizeof packet->data ||
            packet->length > total_bytes - packet->offset || (packet->length == 0 && total_bytes != 0))
            return EPROTO;
        memcpy(a->received + packet->offset, packet->data, packet->length);
        packet->offset += packet->length;
        if (packet->offset == packet->length)
            fetch_large_pieces(a, packet);
    } while (packet->offset < packet->total_bytes);
    return decode_result(a, bytes_of(a->received, packet->total_bytes));
}

static int call_mount(struct user_access *a, struct bytes request, bool changes)
{
    struct user_packet packet = {.ticket = rand_u64(), .length = (uint32_t)request.n};
    struct user_packet announcement = {.ticket = packet.ticket, .offset = USER_PACKET_ANNOUNCES};

    CHECK(request.n <= sizeof packet.data);
    if (changes && ioctl(a->fd, USER_REQUEST_IOCTL, &announcement) != 0)
        return errno;
    memcpy(packet.data, request.p, request.n);
    int rc = changes ? fsetxattr(a->fd, USER_REQUEST_XATTR, &packet, sizeof packet, 0) : ioctl(a->fd, USER_REQUEST_IOCTL, &packet);

    return rc == 0 ? fetch_result(a, &packet) : errno;
}

static void on_done(struct mount_request *r, int error)
{
    struct user_access *a = CONTAINER_OF(r, struct user_access, request);

    sync_finish(&a->outcome, error != 0 ? error : decode_result(a, r->data));
}

/* Who has a key that does not squash, or needs none, could mount the file system as root. */
static int call_own_core(struct user_access *a, struct bytes request)
{
    struct journal_admin *admin = &a->source.fs.client.admin;

    a->outcome = (struct sync_wait){0};
    a->request = (struct mount_request){
        .done = on_done, .uid = geteuid(), .gid = getegid(), .thread = (uint32_t)getpid(), .is_privileged = !a->squashes};
    mount_squash(a->mount, &a->request);
    mount_serve_user(a->mount, &a->request, a->root, a->root, request, true);
    return sync_wait_for(admin->sync, &a->outcome, admin->timeout_ms) ? a->outcome.rc : ETIMEDOUT;
}

static const char *explain(const struct user_access *a, int error)
{
    switch (error) {
    case EROFS:
        return a->fd != -1 ? "the mount or its key is read-only, and so restores nothing"
                           : "the key is read-only, and so restores nothing";
    case ENOTTY:
    case EOPNOTSUPP:
        return "this mount cannot do that: it is of an earlier release, of a snapshot, or has the option idmap. Use an fs:// "
               "address, with a -keyFile or as the operator";
    case ENXIO:
        return "there is no such snapshot; `dfs ls -snapshots` lists them for a path, except those older than a key without -past";
    case ENOENT:
        return "the snapshot has nothing under this path";
    case ESTALE:
        return a->snapshot[0] != '\0' ? "the snapshot does not have this directory" : "the directory has been removed";
    case ENOMSG:
        return "the mount has dropped its response, because too many such commands are running; run this again";
    case ETIMEDOUT:
        return "no gateway has responded within the -timeout";
    default:
        return strerror(error);
    }
}

int user_access_call(struct user_access *a, const Fs__UserRequest *request, struct arena *arena, Fs__Result **out)
{
    struct bytes packed = arena_pack(arena, &request->base);
    int error = ENOMEM;

    a->arena = arena;
    if (packed.p != NULL)
        error = a->fd != -1 ? call_mount(a, packed, request->undo != NULL && !request->undo->is_dry) : call_own_core(a, packed);
    *out = a->result;
    return error == 0 ? 0 : FAIL(a, error, "%s", explain(a, error));
}
