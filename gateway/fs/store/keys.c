/* Adds, lists and removes keys, and checks the calls that come with one. */
#include "gateway/fs/store/keys.h"

#include "gateway/fs/base/task.h"
#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/limits.h"
#include "gateway/fs/store/placement_rows.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "net/sys/rand.h"

#define REMOVAL_BYTES_MAX 1024u /* such a call has a few numbers and at most one name */

static int decode(struct fs_txn *t, struct bytes value, Fs__Key **out)
{
    int rc = txn_decode(&t->rows, value, &fs__key__descriptor, out);

    if (rc != 0)
        return rc;
    return (*out)->id == 0 || (*out)->proof_secret.len != FS_PROOF_SECRET_BYTES ? DFS_ECORRUPT : 0;
}

/* ENOENT. */
static int read_key(struct fs_txn *t, uint64_t id, Fs__Key **out)
{
    struct row_key k;
    struct bytes value;
    int rc = map_get(t->rows.map, row_of_number(&k, FS_ROW_KEY, id), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? ENOENT : rc;
    return decode(t, value, out);
}

int fs_key_load(struct fs_txn *t, uint64_t id)
{
    Fs__Key *key;
    int rc = read_key(t, id, &key);

    if (rc != 0)
        return rc == ENOENT ? DFS_EDENIED : rc;
    t->key = key;
    return 0;
}

/* ---- calls with a key ---- */

static int check_change(const Fs__Key *key, Fs__Needle *const *needles, size_t count)
{
    if (key->is_read_only)
        return EROFS;
    for (size_t i = 0; i < count; i++)
        if (needles[i]->proof != fs_needle_proof(key, needles[i]))
            return EPERM;
    return 0;
}

/* A call that is not listed here is closed to keys. */
static int check_op(const Fs__Key *key, const Fs__Call *call)
{
    switch (call->op_case) {
    case FS__CALL__OP_REGISTER_CLIENT:
    case FS__CALL__OP_UNREGISTER_CLIENT:
    case FS__CALL__OP_POLL:
    case FS__CALL__OP_WATCH_LEASES:
    case FS__CALL__OP_RETURN_LEASE:
    case FS__CALL__OP_LOOKUP:
    case FS__CALL__OP_GET_INODE:
    case FS__CALL__OP_LIST:
    case FS__CALL__OP_GET_XATTR:
    case FS__CALL__OP_TEST_LOCK:
    case FS__CALL__OP_BROWSE:
        return 0;
    case FS__CALL__OP_USER_UNDO:
        return call->user_undo->is_dry ? 0 : check_change(key, NULL, 0);
    case FS__CALL__OP_SET_LOCK:
        if (call->set_lock->claims || (call->set_lock->lock != NULL && call->set_lock->lock->type == FS__LOCK_TYPE__EXCLUSIVE))
            return check_change(key, NULL, 0);
        return 0;
    case FS__CALL__OP_CREATE:
    case FS__CALL__OP_LINK:
    case FS__CALL__OP_UNLINK:
    case FS__CALL__OP_RENAME:
    case FS__CALL__OP_RESIZE:
    case FS__CALL__OP_PUNCH:
    case FS__CALL__OP_SET_XATTR:
    case FS__CALL__OP_BATCH:
        return check_change(key, NULL, 0);
    case FS__CALL__OP_COMMIT:
        return check_change(key, call->commit->needles, call->commit->n_needles);
    case FS__CALL__OP_MOVE:
        return check_change(key, call->move->needles, call->move->n_needles);
    default:
        return EPERM;
    }
}

/* Commands such as `dfs undo` and `dfs du` do not register.  Confinement and squashing depend only on the key. */
static bool needs_no_client(Fs__Call__OpCase op)
{
    return op == FS__CALL__OP_REGISTER_CLIENT || op == FS__CALL__OP_USER_UNDO || op == FS__CALL__OP_BROWSE ||
           op == FS__CALL__OP_LOOKUP || op == FS__CALL__OP_LIST;
}

int fs_key_check_call(const struct fs_txn *t)
{
    const Fs__Call *call = t->call;
    int rc = check_op(t->key, call);

    if (rc != 0)
        return rc;
    if (call->file_system != t->key->file_system)
        return FS_REMOVED;
    if (t->holder->is_snapshot) /* it has no sweep to hold off */
        return call->op_case == FS__CALL__OP_POLL && call->poll->n_open_inodes != 0 ? EPERM : 0;
    return call->client != 0 || needs_no_client(call->op_case) ? 0 : EPERM;
}

void fs_key_prove_layout(const Fs__Key *key, Fs__Layout *layout)
{
    for (size_t i = 0; i < layout->n_needles; i++)
        layout->needles[i]->proof = fs_needle_proof(key, layout->needles[i]);
}

static int respond_permit(struct fs_txn *t)
{
    Fs__Key permit = *t->key;

    if (t->system == NULL || t->system->entry->id != permit.file_system || t->system->state != FS__STATE__ACTIVE)
        return DFS_EDENIED;
    permit.name = t->system->entry->name;
    int rc = fs_subvolume_quota_bytes(t, permit.subvolume, &permit.quota_bytes);
    if (rc == 0)
        rc = fs_limit_add_to_permit(t, &permit);
    if (rc == 0)
        rc = fs_placement_add_to_permit(t, &permit);
    if (rc != 0)
        return rc;
    uint8_t *p = map_respond(t->rows.map, fs__key__get_packed_size(&permit));
    if (p != NULL) /* otherwise the map fails the transaction */
        fs__key__pack(&permit, p);
    return 0;
}

int fs_key_admit(void *holder, struct map_txn *map, uint64_t id)
{
    struct fs_txn t;

    fs_txn_init(&t, holder, map);
    int rc = fs_key_load(&t, id);
    if (rc == 0)
        rc = fs_txn_load_system(&t);
    if (rc == 0)
        rc = respond_permit(&t);
    arena_release(&t.arena);
    return rc;
}

uint32_t fs_key_session_limit(struct bytes permit)
{
    struct arena arena = {0};
    const Fs__Key *key = arena_unpack(&arena, &fs__key__descriptor, permit);
    uint32_t clients = key != NULL && key->subvolume != 0 ? FS_CLIENTS_MAX : FS_SYSTEM_CLIENTS_MAX;

    arena_release(&arena);
    return 2 * clients;
}

static bool removes_keys(const Fs__Call *call)
{
    return call->op_case == FS__CALL__OP_REMOVE_KEY || call->op_case == FS__CALL__OP_REMOVE_SUBVOLUME ||
           call->op_case == FS__CALL__OP_REMOVE_FILE_SYSTEM;
}

bool fs_request_removes_keys(struct bytes request)
{
    struct arena arena = {0};

    if (request.n > REMOVAL_BYTES_MAX)
        return false;
    const Fs__Call *call = arena_unpack(&arena, &fs__call__descriptor, request);
    bool may_remove = call == NULL || removes_keys(call); /* memory may be short */

    arena_release(&arena);
    return may_remove;
}

/* ---- the calls of commands ---- */

static int respond_key(struct fs_txn *t, Fs__Key *key)
{
    key->proof_secret = (ProtobufCBinaryData){0};
    return txn_append(&t->rows, &t->result.keys, &t->result.n_keys, key);
}

/* A page of keys, in the order of their ids. */
struct key_list {
    Fs__Key **keys;
    size_t count;
    bool has_more;
};
static_assert(FS_KEYS_MAX <= FS_LIST_MAX, "one page has all keys of a subvolume, or of a file system of format 1");

/* Takes an FS_ROW_KEY, or a row of the index. */
static int list_key(struct fs_txn *t, struct bytes row, struct bytes value, struct key_list *list)
{
    Fs__Key *key;
    int rc = DFS_ECORRUPT;

    if (row.p[0] == FS_ROW_KEY)
        rc = decode(t, value, &key);
    else if (row.n == FS_PAIR_KEY_BYTES)
        rc = read_key(t, be64_get(row.p + ROW_HEAD_BYTES), &key);
    if (rc != 0)
        return rc == ENOENT ? DFS_ECORRUPT : rc;
    return txn_append(&t->rows, &list->keys, &list->count, key);
}

static int list_keys(struct fs_txn *t, uint64_t subvolume, uint64_t after, struct key_list *out)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value, prefix = row_begin(&k, FS_ROW_KEY);

    *out = (struct key_list){0};
    if (subvolume != 0)
        prefix = row_of_number(&k, FS_ROW_SUBVOLUME_KEY, subvolume);
    int rc = txn_scan(&t->rows, prefix, &cursor);
    row_add_number(&k, after);
    if (rc == 0)
        rc = map_seek(cursor, row_add_byte(&k, 0));
    while (rc == 0) {
        rc = map_next(cursor, &row, &value);
        out->has_more = rc == 0 && out->count == FS_LIST_MAX;
        if (rc != 0 || out->has_more)
            break;
        rc = fs_txn_defer(t, list_key(t, row, value, out));
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* It decodes no row, and ends at a damaged block, because such damage must not stop every change of the files. */
int fs_keys_count(struct fs_txn *t, uint32_t *out)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    int rc = txn_scan(&t->rows, row_begin(&k, FS_ROW_KEY), &cursor);

    *out = 0;
    while (rc == 0) {
        rc = map_next(cursor, &row, &value);
        *out += rc == 0;
    }
    return rc == DFS_ENOTFOUND || rc == DFS_ECORRUPT ? 0 : rc;
}

int fs_serve_list_keys(struct fs_txn *t)
{
    struct key_list list;
    int rc = list_keys(t, t->call->list_keys->subvolume, t->call->list_keys->after, &list);

    for (size_t i = 0; i < list.count && rc == 0; i++)
        rc = respond_key(t, list.keys[i]);
    t->result.has_more = list.has_more;
    return rc;
}

static int check_new_key(const Fs__AddKey *add)
{
    bool squashes = add->squash != FS__SQUASH__SQUASH_NONE;

    if (strlen(add->label) > FS_NAME_MAX || (add->label[0] != '\0' && add->subvolume == 0))
        return EINVAL;
    if (squashes != (add->uid != 0) || squashes != (add->gid != 0))
        return EINVAL;
    return 0;
}

/* Responds with the key that an earlier run of this call has added, if there is one. */
static int find_labelled(struct fs_txn *t, const Fs__AddKey *add)
{
    struct key_list list;
    int rc = list_keys(t, add->subvolume, 0, &list);

    for (size_t i = 0; i < list.count && rc == 0; i++) {
        Fs__Key *key = list.keys[i];

        t->result.existed = strcmp(key->label, add->label) == 0 && key->is_read_only == add->is_read_only &&
                            key->squash == add->squash && key->uid == add->uid && key->gid == add->gid;
        if (t->result.existed)
            return respond_key(t, key);
    }
    return rc;
}

/* ENOENT, EMFILE. */
static int confine(struct fs_txn *t, Fs__Key *key)
{
    struct fs_subvolume *s;
    struct row_key k;
    int rc = fs_subvolume_find(t, key->subvolume, FS__STATE__ACTIVE, &s);

    if (rc != 0)
        return rc;
    if (s->counters->keys >= FS_KEYS_MAX)
        return EMFILE;
    s->counters->keys++;
    key->subvolume_name = s->row->name;
    map_put(t->rows.map, row_of_pair(&k, FS_ROW_SUBVOLUME_KEY, key->subvolume, key->id), BYTES_NONE);
    return 0;
}

/* The id is random, so that no restore makes a file system give out the same key again. */
int fs_serve_add_key(struct fs_txn *t)
{
    const Fs__AddKey *add = t->call->add_key;
    uint8_t secret[FS_PROOF_SECRET_BYTES];
    struct row_key k;
    Fs__Key *key = FS_NEW(t, key);

    if (key == NULL)
        return DFS_ENOMEM;
    int rc = check_new_key(add);
    if (rc == 0 && add->label[0] != '\0')
        rc = find_labelled(t, add);
    if (rc != 0 || t->result.existed)
        return rc;
    rand_bytes(secret, sizeof secret);
    *key = *FS_MESSAGE(Key, key, .id = rand_u64() | 1, .file_system = t->call->file_system, .is_read_only = add->is_read_only,
                       .created_ms = t->rows.now_ms, .proof_secret = {.len = sizeof secret, .data = secret},
                       .subvolume = add->subvolume, .label = add->label, .squash = add->squash, .uid = add->uid, .gid = add->gid);
    if (add->subvolume != 0 && !add->reaches_past) {
        key->first_entry = map_unique(t->rows.map);
        key->first_checkpoint = map_born(t->rows.map);
    }
    t->counters->keys++;
    rc = t->counters->keys > FS_SYSTEM_KEYS_MAX ? EMFILE : 0;
    if (rc == 0 && key->subvolume != 0)
        rc = confine(t, key);
    if (rc == 0)
        rc = txn_put(&t->rows, row_of_number(&k, FS_ROW_KEY, key->id), &key->base);
    if (rc != 0)
        return rc;
    return respond_key(t, key);
}

/* `s` is the key's subvolume, or NULL. */
static void delete_key(struct fs_txn *t, uint64_t id, struct fs_subvolume *s)
{
    struct row_key k;

    map_delete(t->rows.map, row_of_number(&k, FS_ROW_KEY, id));
    if (t->counters->keys != 0) /* fs_keys_count() may have missed some */
        t->counters->keys--;
    if (s != NULL) {
        map_delete(t->rows.map, row_of_pair(&k, FS_ROW_SUBVOLUME_KEY, s->row->id, id));
        s->counters->keys--;
    }
}

int fs_keys_remove_of_subvolume(struct fs_txn *t, struct fs_subvolume *s)
{
    struct key_list list;
    int rc = list_keys(t, s->row->id, 0, &list);

    for (size_t i = 0; i < list.count && rc == 0; i++)
        delete_key(t, list.keys[i]->id, s);
    return rc;
}

int fs_serve_remove_key(struct fs_txn *t)
{
    uint64_t id = t->call->remove_key->id;
    struct fs_subvolume *s = NULL;
    Fs__Key *key;
    int rc = read_key(t, id, &key);

    if (rc == 0 && key->subvolume != 0)
        rc = fs_subvolume_follow(t, key->subvolume, &s);
    else if (rc == DFS_ECORRUPT) /* a damaged key can still be removed */
        rc = 0;
    if (rc != 0)
        return rc;
    delete_key(t, id, s);
    return fs_clients_remove(t, (struct fs_client_rights){.key = id, .subvolume = 0}, true);
}
