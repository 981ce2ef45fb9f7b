/* A stamp is never copied as it is: its ACLs belong to names, and the ETag of a file that a mount has written to an inode. */
#include "cli/restore/stamp_copy.h"

#include <stdio.h>
#include <sys/stat.h>

#include "gateway/fs/base/stamp_acls.h"
#include "gateway/fs/base/stamp_xattr.h"
#include "gateway/fs/store/upload_rows.h"
#include "gateway/s3/base/gateway.h"
#include "gateway/s3/base/part_list.h"
#include "needle/err.h"
#include "net/pb/s3.pb-c.h"

static Fs__GetXattr call_to_read(uint64_t id)
{
    return *FS_MESSAGE(GetXattr, get_xattr, .inode = id, .name = fs_binary(FS_STAMP_XATTR));
}

/* ---- the target ---- */

/* Another file system than the saved one keeps its format, which may be what lets the cluster return to an earlier release. */
static int enable_buckets(struct worker *w, struct tree_copy *t)
{
    Fs__Result *result;

    if (fs_admin_get_file_system(&w->cluster, &t->target, &result) != 0)
        return worker_call_failed(w);
    if (result->file_system->format < FS_FORMAT_3 && strcmp(t->target.name, t->source.system->entry->name) != 0)
        return 0;
    if (fs_admin_check_gateways(&w->cluster, &result) != 0)
        return worker_call_failed(w);
    t->keeps_stamps = result->all_serve_objects;
    if (!t->keeps_stamps)
        return 0;
    return tree_call(w, t, FS_CALL(ENABLE_BUCKETS, enable_buckets, FS_MESSAGE(EnableBuckets, enable_buckets)), 0, NULL);
}

int stamp_copy_prepare(struct worker *w, struct tree_copy *t)
{
    Fs__GetXattr get = call_to_read(FS_ROOT_ID);

    if (!t->source.system->has_buckets)
        return 0;
    int rc = fs_admin_call(&w->cluster, &t->target, FS_CALL(GET_XATTR, get_xattr, &get), NULL);

    t->keeps_stamps = rc == 0;
    if (rc == EOPNOTSUPP)
        return w->run->options->dry_run ? 0 : enable_buckets(w, t);
    if (rc == EINVAL)
        printf("the gateway is of an earlier release, so restored files lose their S3 ACLs, ETags and checksums, and their "
               "directories become keys; upgrade it, and use -overwrite\n");
    return rc == 0 || rc == EINVAL ? 0 : worker_call_failed(w);
}

/* ---- the stamp ---- */

/* A damaged stamp counts as absent, as it does for the holder.  NULL: memory has run out. */
static S3__Object *decode_stamp(struct arena *a, struct bytes stamp)
{
    S3__Object *object = stamp.n != 0 && stamp.n <= FS_STAMP_BYTES_MAX ? arena_unpack(a, &s3__object__descriptor, stamp) : NULL;

    return object != NULL ? object : arena_message(a, &s3__object__descriptor);
}

static bool is_implicit(const Fs__InodeRow *row)
{
    return S_ISDIR(row->inode->mode) && row->implicit_version != 0 && row->implicit_version == row->inode->version;
}

/* Ties the ACL that release 0.7.0 has stored to the key of this name, if it had effect there.  The key is built from its end, and
 * a longer path is no key. */
static int keep_older_acl(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct saved_name name,
                          struct stamp_acls *acls)
{
    const Fs__InodeRow *directories[S3_KEY_MAX / 2 + 1];
    uint64_t root = saved->inode->subvolume != 0 ? saved->inode->subvolume : FS_ROOT_ID;
    char key[S3_KEY_MAX], *end = key + sizeof key, *start = end;
    struct bytes component = bytes_str(name.text);
    size_t count = 0;

    if (saved->inode->id == root)
        return 0;
    if (S_ISDIR(saved->inode->mode)) {
        directories[count++] = saved;
        *--start = '/';
    }
    for (uint64_t id = name.directory;;) {
        Fs__InodeRow *above;

        if (component.n == 0 || component.n + (id != root) > (size_t)(start - key))
            return 0;
        start = memcpy(start - component.n, component.p, component.n);
        if (id == root)
            break;
        *--start = '/';
        int rc = saved_tree_inode(&t->source, id, &w->arena, &above);

        if (rc != 0)
            return rc;
        directories[count++] = above;
        component = fs_bytes(above->name);
        id = above->directory;
    }
    int rc = stamp_acls_keep_older(&w->arena, acls, name.directory, bytes_of(start, (size_t)(end - start)), directories, count);

    return rc == DFS_ETOOBIG ? 0 : rc;
}

int stamp_copy_plan(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, const struct saved_name *names,
                    size_t count, struct stamp_state *out)
{
    const Fs__Inode *inode = saved->inode;

    *out = (struct stamp_state){.is_implicit = t->keeps_stamps && is_implicit(saved)};
    if (!t->keeps_stamps || out->is_implicit || !(S_ISREG(inode->mode) || S_ISDIR(inode->mode)))
        return 0;
    S3__Object *stamp = decode_stamp(&w->arena, fs_bytes(saved->stamp));

    if (stamp == NULL)
        return DFS_ENOMEM;
    if (S_ISREG(inode->mode) && stamp->md5.len == 0 && stamp->body == 0) {
        stamp->born = t->source.system->entry->id;
        stamp->body = inode->id;
        stamp->version = saved->data_version_as_of == inode->version ? saved->data_version : inode->version;
    }
    ProtobufCBinaryData packed = fs_binary(arena_pack(&w->arena, &stamp->base));
    struct stamp_acls acls = {0};
    int rc = count != 0 ? stamp_acls_read(&w->arena, saved, &acls) : 0;

    for (size_t i = 0; i < count && acls.untied != NULL && rc == 0; i++)
        rc = keep_older_acl(w, t, saved, names[i], &acls);
    stamp_acls_drop_untied(&acls);
    if (rc == 0)
        rc = stamp_acls_write(&w->arena, &acls, packed, &packed);
    out->stamp = fs_bytes(packed);
    return w->arena.failed ? DFS_ENOMEM : rc;
}

int stamp_copy_read(struct worker *w, const struct tree_copy *t, uint64_t id, struct stamp_state *out)
{
    Fs__GetXattr get = call_to_read(id);
    Fs__Result *result;
    int rc = tree_call(w, t, FS_CALL(GET_XATTR, get_xattr, &get), 0, &result);

    if (rc != 0)
        return rc;
    const Stamps__State *state = arena_unpack(&w->arena, &stamps__state__descriptor, fs_bytes(result->value));

    if (state == NULL)
        return worker_fail(w, "the gateway's response is incomplete");
    *out = (struct stamp_state){.stamp = fs_bytes(state->stamp), .is_implicit = state->is_implicit};
    return 0;
}

/* A file that a mount has written counts as the same under another ETag, as it does under another inode number. */
bool stamp_copy_is_same(struct worker *w, const Fs__InodeRow *saved, struct stamp_state planned, struct stamp_state present)
{
    if (planned.is_implicit != present.is_implicit)
        return false;
    if (bytes_eq(present.stamp, fs_bytes(saved->stamp)))
        return true;
    const S3__Object *a = decode_stamp(&w->arena, planned.stamp), *b = decode_stamp(&w->arena, present.stamp);

    return a != NULL && b != NULL && bytes_eq(fs_bytes(a->md5), fs_bytes(b->md5)) && a->acl == b->acl &&
           a->storage_class == b->storage_class;
}

/* ---- writing ---- */

static int send_state(struct worker *w, const struct tree_copy *t, uint64_t id, const Stamps__State *state, struct arena *a)
{
    Fs__SetXattr *set = FS_MESSAGE(SetXattr, set_xattr, .inode = id, .name = fs_binary(FS_STAMP_XATTR),
                                   .value = fs_binary(arena_pack(a, &state->base)));

    return a->failed ? DFS_ENOMEM : tree_call(w, t, FS_CALL(SET_XATTR, set_xattr, set), 0, NULL);
}

/* For the parts from `first` on, as many as one call takes. */
static int copy_some_parts(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct part_list list,
                           uint32_t first, uint64_t id)
{
    ProtobufCBinaryData summaries[FS_STAMP_PARTS_MAX];
    Stamps__State state = STAMPS__STATE__INIT;
    struct arena arena = {0};
    int rc = 0;

    state.part_summaries = summaries;
    state.n_part_summaries = min_u64(list.count - first, FS_STAMP_PARTS_MAX);
    state.part_list = fs_binary(bytes_of(list.p, (first + state.n_part_summaries) * PART_LIST_ENTRY_BYTES));
    for (uint32_t i = 0; i < state.n_part_summaries && rc == 0; i++) {
        struct bytes value = BYTES_NONE;
        struct row_key k;

        rc = saved_map_get(t->source.rows, fs_part_key(&k, saved->content, FS_PART_SUMMARY, part_list_number(list, first + i)),
                           &arena, &value);
        summaries[i] = fs_binary(value);
    }
    if (rc == 0)
        rc = send_state(w, t, id, &state, &arena);
    arena_release(&arena);
    return rc;
}

static int copy_parts(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, uint64_t id)
{
    struct part_list list = {0};
    struct bytes value;
    struct row_key k;
    int rc = saved_map_get(t->source.rows, fs_part_key(&k, saved->content, FS_PART_LIST, 0), &w->arena, &value);

    if (rc == 0)
        rc = part_list_open(value, &list);
    for (uint32_t first = 0; first < list.count && rc == 0; first += FS_STAMP_PARTS_MAX)
        rc = copy_some_parts(w, t, saved, list, first, id);
    return rc == DFS_ENOTFOUND ? DFS_ECORRUPT : rc;
}

int stamp_copy_write(struct worker *w, const struct tree_copy *t, const Fs__InodeRow *saved, struct stamp_state state, uint64_t id)
{
    const S3__Object *stamp = decode_stamp(&w->arena, state.stamp);
    Stamps__State message = STAMPS__STATE__INIT;

    if (stamp == NULL)
        return DFS_ENOMEM;
    int rc = S_ISREG(saved->inode->mode) && stamp->parts != 0 ? copy_parts(w, t, saved, id) : 0;

    message.stamp = fs_binary(state.stamp);
    message.is_implicit = state.is_implicit;
    return rc != 0 ? rc : send_state(w, t, id, &message, &w->arena);
}
