/* Adds a mount that buffers changes to fs_subvolume_rig.h. */
#ifndef DFS_TESTS_SUPPORT_FS_BATCH_RIG_H
#define DFS_TESTS_SUPPORT_FS_BATCH_RIG_H

#include "tests/support/fs_subvolume_rig.h"

#define RIG_ID_STEP (UINT64_C(1) << FS_TAG_BITS)

struct rig_mount {
    uint64_t client, key;
    uint64_t period; /* 0: it does not buffer */
    uint64_t next_id;
    ProtobufCBinaryData backlog[FS_BATCH_CALLS_MAX + 1];
    size_t count;
};

/* Registers it with a new key of that subvolume, or for 0 without a key. */
static inline void rig_mount(struct rig_mount *m, uint64_t subvolume, bool buffers)
{
    rig_use_no_key();
    if (subvolume != 0)
        rig.key = RIG_CALL(ADD_KEY, AddKey, add_key, .subvolume = subvolume)->keys[0]->id;
    Fs__Register *r = FS_MESSAGE(Register, register, .enforces_acls = true, .buffers = buffers);

    *m = (struct rig_mount){
        .client = rig_call(FS_CALL(REGISTER_CLIENT, register_client, r))->client, .key = rig.key, .period = buffers};
    rig_use_no_key();
}

/* Further calls of the rig are those of a command. */
static inline Fs__Result *rig_call_as(struct rig_mount *m, Fs__Call *call)
{
    rig.client = m->client;
    rig.key = m->key;
    call->uses_leases = true;
    call->uses_directory_leases = true;
    call->period = m->period;
    Fs__Result *r = rig_call(call);

    if (m->next_id == 0 && r->buffering != NULL && r->buffering->n_ids != 0)
        m->next_id = r->buffering->ids[0]->first_id;
    rig_use_no_key();
    return r;
}

#define RIG_CALL_AS(m, CASE, Type, type, ...) rig_call_as(m, FS_CALL(CASE, type, FS_MESSAGE(Type, type, __VA_ARGS__)))

static inline Fs__Expectation *rig_expect(uint64_t inode, uint64_t version)
{
    Fs__Expectation *expected = RIG_NEW(expectation);

    expected->inode = inode;
    expected->version = version;
    return expected;
}

static inline void rig_buffer(struct rig_mount *m, Fs__Call *call, Fs__Expectation *expected)
{
    CHECK(m->count < ARRAY_LEN(m->backlog));
    call->expected = expected;
    m->backlog[m->count++] = fs_binary(arena_pack(&rig.arena, &call->base));
}

/* Returns what later changes of the new inode expect. */
static inline Fs__Expectation *rig_buffer_create(struct rig_mount *m, uint64_t directory, const char *name, uint32_t type)
{
    Fs__Create *create =
        FS_MESSAGE(Create, create, .directory = directory, .name = rig_text(name), .mode = type | 0644, .id = m->next_id);

    rig_buffer(m, FS_CALL(CREATE, create, create), NULL);
    m->next_id += RIG_ID_STEP;
    return rig_expect(create->id, 0);
}

static inline void rig_buffer_write(struct rig_mount *m, Fs__Expectation *file, uint64_t offset, struct bytes data)
{
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .offset = offset, .length = (uint32_t)data.n, .data = fs_binary(data));
    Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = file->inode, .extents = &extent, .n_extents = 1, .defers = true);

    rig_buffer(m, FS_CALL(COMMIT, commit, commit), file);
}

static inline void rig_buffer_unlink(struct rig_mount *m, uint64_t directory, const char *name, Fs__Expectation *file,
                                     bool is_directory)
{
    Fs__Unlink *unlink = FS_MESSAGE(Unlink, unlink, .directory = directory, .name = rig_text(name), .is_directory = is_directory);

    rig_buffer(m, FS_CALL(UNLINK, unlink, unlink), file);
}

/* Within one directory.  `replaced` may be NULL. */
static inline void rig_buffer_rename(struct rig_mount *m, uint64_t directory, const char *name, Fs__Expectation *file,
                                     const char *new_name, Fs__Expectation *replaced)
{
    Fs__Call *call = FS_CALL(RENAME, rename,
                             FS_MESSAGE(Rename, rename, .directory = directory, .name = rig_text(name), .new_directory = directory,
                                        .new_name = rig_text(new_name)));

    call->expected_target = replaced;
    rig_buffer(m, call, file);
}

/* Sends one Batch, and keeps the calls that it has not applied. */
static inline Fs__Result *rig_send_batch(struct rig_mount *m, bool ends_period)
{
    Fs__Result *r = RIG_CALL_AS(m, BATCH, Batch, batch, .calls = m->backlog, .n_calls = m->count, .ends_period = ends_period);

    CHECK(r->applied <= m->count && (r->error == 0 ? r->applied != 0 || m->count == 0 : r->applied == 0));
    m->count -= r->applied;
    memmove(m->backlog, m->backlog + r->applied, m->count * sizeof *m->backlog);
    m->period += ends_period && r->error == 0 && m->count == 0;
    return r;
}

#endif
