/* Adds, lists and removes keys, and checks the calls that come with one. */
#include "gateway/fs/store/keys.h"

#include "gateway/fs/base/task.h"
#include "gateway/fs/store/clients.h"
#include "net/sys/rand.h"

static int decode(struct fs_txn *t, struct bytes value, Fs__Key **out)
{
    int rc = txn_decode(&t->rows, value, &fs__key__descriptor, out);

    if (rc != 0)
        return rc;
    return (*out)->id == 0 || (*out)->proof_secret.len != FS_PROOF_SECRET_BYTES ? DFS_ECORRUPT : 0;
}

int fs_key_load(struct fs_txn *t, uint64_t id)
{
    struct row_key k;
    struct bytes value;
    Fs__Key *key;
    int rc = map_get(t->rows.map, row_of_number(&k, FS_ROW_KEY, id), &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_EDENIED : rc;
    rc = decode(t, value, &key);
    if (rc != 0)
        return rc;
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
    case FS__CALL__OP_LOOKUP:
    case FS__CALL__OP_GET_INODE:
    case FS__CALL__OP_LIST:
    case FS__CALL__OP_GET_XATTR:
    case FS__CALL__OP_TEST_LOCK:
        return 0;
    case FS__CALL__OP_SET_LOCK:
        if (call->set_lock->lock != NULL && call->set_lock->lock->type == FS__LOCK_TYPE__EXCLUSIVE)
            return check_change(key, NULL, 0);
        return 0;
    case FS__CALL__OP_CREATE:
    case FS__CALL__OP_LINK:
    case FS__CALL__OP_UNLINK:
    case FS__CALL__OP_RENAME:
    case FS__CALL__OP_RESIZE:
    case FS__CALL__OP_PUNCH:
    case FS__CALL__OP_SET_XATTR:
        return check_change(key, NULL, 0);
    case FS__CALL__OP_COMMIT:
        return check_change(key, call->commit->needles, call->commit->n_needles);
    case FS__CALL__OP_MOVE:
        return check_change(key, call->move->needles, call->move->n_needles);
    default:
        return EPERM;
    }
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
    return call->client != 0 || call->op_case == FS__CALL__OP_REGISTER_CLIENT ? 0 : EPERM;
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

/* ---- the calls of commands ---- */

static int respond_key(struct fs_txn *t, Fs__Key *key)
{
    key->proof_secret = (ProtobufCBinaryData){0};
    return txn_append(&t->rows, &t->result.keys, &t->result.n_keys, key);
}

int fs_serve_list_keys(struct fs_txn *t)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct bytes row, value;
    Fs__Key *key;
    int rc = txn_scan(&t->rows, row_begin(&k, FS_ROW_KEY), &cursor);

    while (rc == 0) {
        rc = map_next(cursor, &row, &value);
        if (rc != 0)
            break;
        rc = decode(t, value, &key);
        if (rc != 0)
            return rc;
        rc = respond_key(t, key);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* The id is random, so that no restore makes a file system give out the same key again. */
int fs_serve_add_key(struct fs_txn *t)
{
    uint8_t secret[FS_PROOF_SECRET_BYTES];
    struct row_key k;
    Fs__Key *key = FS_NEW(t, key);

    if (key == NULL)
        return DFS_ENOMEM;
    int rc = fs_serve_list_keys(t);
    if (rc != 0)
        return rc;
    if (t->result.n_keys >= FS_KEYS_MAX)
        return EMFILE;
    t->result.keys = NULL;
    t->result.n_keys = 0;
    rand_bytes(secret, sizeof secret);
    *key = *FS_MESSAGE(Key, key, .id = rand_u64() | 1, .file_system = t->call->file_system,
                       .is_read_only = t->call->add_key->is_read_only, .created_ms = t->rows.now_ms,
                       .proof_secret = {.len = sizeof secret, .data = secret});
    rc = txn_put(&t->rows, row_of_number(&k, FS_ROW_KEY, key->id), &key->base);
    if (rc != 0)
        return rc;
    return respond_key(t, key);
}

int fs_serve_remove_key(struct fs_txn *t)
{
    uint64_t id = t->call->remove_key->id;
    struct row_key k;
    struct bytes row = row_of_number(&k, FS_ROW_KEY, id), value;
    int rc = map_get(t->rows.map, row, &value);

    if (rc != 0)
        return rc == DFS_ENOTFOUND ? ENOENT : rc;
    map_delete(t->rows.map, row);
    return fs_clients_remove_of_key(t, id);
}
