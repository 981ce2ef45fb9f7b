/* The quotas, boundaries, removal and limits of subvolumes at the holder. */
#include "tests/unit/bench/unit.h"

#include "gateway/fs/store/clients.h"
#include "gateway/fs/store/subvolume_rows.h"
#include "gateway/fs/store/trash.h"
#include "net/pb/s3.pb-c.h"
#include "tests/support/fs_subvolume_rig.h"

#define QUOTA_BYTES 100000u
#define QUOTA_FILES 3u

static uint64_t limited, other;

static int set_up(void **)
{
    rig_start();
    limited = rig_subvolume("limited", QUOTA_BYTES, QUOTA_FILES);
    other = rig_subvolume("other", 0, 0);
    return 0;
}

static int tear_down(void **)
{
    rig_check();
    rig_stop();
    return 0;
}

/* NULL: it is swept. */
static const Fs__Subvolume *get(uint64_t id)
{
    const Fs__Result *r = RIG_CALL(GET_SUBVOLUME, GetSubvolume, get_subvolume, .id = id);

    return r->error == ENOENT ? NULL : r->subvolumes[0];
}

static const Fs__Counters *totals(void)
{
    return RIG_CALL(GET_FILE_SYSTEM, GetFileSystem, get_file_system)->counters;
}

static uint32_t remove_subvolume(uint64_t id, bool is_forced, bool purges)
{
    return RIG_CALL(REMOVE_SUBVOLUME, RemoveSubvolume, remove_subvolume, .id = id, .is_forced = is_forced, .purges = purges)->error;
}

static uint32_t restore(uint64_t id)
{
    return RIG_CALL(RESTORE_SUBVOLUME, RestoreSubvolume, restore_subvolume, .id = id)->error;
}

static uint32_t link_to(uint64_t id, uint64_t directory, const char *name)
{
    return RIG_CALL(LINK, Link, link, .inode = id, .directory = directory, .name = rig_text(name))->error;
}

static uint64_t make_file(uint64_t directory, const char *name, uint32_t bytes)
{
    uint64_t id = rig_make(directory, name, S_IFREG);

    assert_int_equal(rig_write(id, 0, bytes, 1, 0)->error, 0);
    return id;
}

static void discard_file(uint64_t directory, const char *name, uint32_t bytes)
{
    make_file(directory, name, bytes);
    assert_int_equal(rig_unlink(directory, name, false)->error, 0);
}

static void sweep(void)
{
    for (int i = 0; i < 3; i++) {
        rig_pass(FS_JOB_SUBVOLUMES);
        rig_pass(FS_JOB_SUBVOLUME_TRASH);
    }
}

static void creation_is_validated_and_can_be_repeated(void **)
{
    const Fs__Result *again = rig_create_subvolume("limited", 1, 1);

    assert_true(again->existed && again->subvolumes[0]->id == limited && again->subvolumes[0]->quota_bytes == QUOTA_BYTES);
    rig_make(FS_ROOT_ID, "plain", S_IFDIR);
    assert_int_equal(rig_create_subvolume("plain", 0, 0)->error, EEXIST);
    assert_int_equal(rig_create_subvolume("limited/inner", 0, 0)->error, EINVAL);
    assert_int_equal(rig_create_subvolume("", 0, 0)->error, EINVAL);
    memory_map.is_full = true;
    assert_int_equal(rig_create_subvolume("new", 0, 0)->error, ENOSPC);
}

static void quotas_are_exact_and_stop_no_other(void **)
{
    uint64_t directory = rig_make(limited, "d", S_IFDIR);
    uint64_t file = make_file(directory, "f", QUOTA_BYTES);
    uint64_t unnamed = rig_make(limited, "unnamed", S_IFREG);

    assert_int_equal(rig_write(file, QUOTA_BYTES, 1, 1, 0)->error, EDQUOT);
    assert_int_equal(rig_write(file, 0, 500, 1, 0)->subvolume_usage->bytes, QUOTA_BYTES);
    assert_int_equal(rig_create(limited, "fourth", S_IFREG)->error, EDQUOT);
    assert_int_equal(link_to(file, limited, "link"), 0);
    assert_int_equal(rig_unlink(limited, "unnamed", false)->error, 0);
    assert_int_equal(rig_write(unnamed, 0, 1, 1, 0)->error, EDQUOT);
    make_file(other, "f", 2 * QUOTA_BYTES);
    assert_int_equal(totals()->full_subvolumes, 1);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .subvolume = limited, .sets_bytes = true, .bytes = 9 * QUOTA_BYTES);
    assert_int_equal(totals()->full_subvolumes, 0);
    RIG_CALL(SET_QUOTA, SetQuota, set_quota, .sets_bytes = true, .bytes = 4 * QUOTA_BYTES);
    assert_int_equal(rig_write(file, QUOTA_BYTES, 1, 1, 0)->subvolume_usage->quota_bytes, 2 * QUOTA_BYTES);
}

static void a_survey_finds_the_fullest_of_many_in_steps(void **)
{
    struct fullest_subvolumes found = {0};
    struct rig_step s = {FS_JOB_SUBVOLUME_SURVEY, .after = {.limit = 512, .sums = &found}};
    uint32_t steps = 0;
    char name[16];

    for (uint32_t i = 1; i <= 300; i++) {
        snprintf(name, sizeof name, "s%u", i);
        make_file(rig_subvolume(name, QUOTA_BYTES, 0), "f", i);
    }
    make_file(limited, "f", 1);
    make_file(other, "f", QUOTA_BYTES);
    do {
        s.before = s.after;
        assert_int_equal(memory_map_run(rig_run_step, &s), 0);
        steps++;
    } while (s.after.continues);
    assert_int_equal(steps, 3);
    assert_int_equal(found.listed, SUBVOLUMES_LISTED_MAX);
    assert_string_equal(found.list[0].name, "limited");
    for (uint32_t i = 1; i < found.listed; i++)
        assert_int_equal(found.list[i].bytes, 301 - i);
}

static void nothing_crosses_a_boundary(void **)
{
    uint64_t file = rig_make(other, "f", S_IFREG);

    discard_file(rig_make(FS_ROOT_ID, "plain", S_IFDIR), "old", 10);
    assert_int_equal(link_to(file, limited, "f"), EXDEV);
    assert_int_equal(link_to(file, FS_ROOT_ID, "f"), EXDEV);
    assert_int_equal(rig_rename(other, "f", limited, "f")->error, EXDEV);
    assert_int_equal(rig_rename(FS_ROOT_ID, "plain", limited, "plain")->error, EXDEV);
    assert_int_equal(rig_rename(FS_ROOT_ID, "limited", FS_ROOT_ID, "new")->error, EBUSY);
    assert_int_equal(rig_rename(FS_ROOT_ID, "plain", FS_ROOT_ID, "limited")->error, EBUSY);
    assert_int_equal(rig_unlink(FS_ROOT_ID, "limited", true)->error, EBUSY);
    assert_int_equal(rig_unlink(FS_ROOT_ID, "plain", true)->error, 0);
    rig_subvolume("plain", 0, 0);
    assert_int_equal(rig_undo("", 1, false)->changes[0]->error, EXDEV);
}

static void an_undo_goes_on_after_a_full_subvolume(void **)
{
    discard_file(limited, "first", QUOTA_BYTES);
    discard_file(limited, "second", 1);
    RIG_CALL(RESIZE, Resize, resize, .inode = make_file(limited, "truncated", 1));
    discard_file(other, "f", 1);
    const Fs__Result *r = rig_undo("", 1, false);

    assert_int_equal(r->n_changes, 4);
    for (size_t i = 0; i < r->n_changes; i++)
        assert_int_equal(r->changes[i]->error, i == 1 || i == 2 ? EDQUOT : 0);
    assert_int_equal(rig_lookup(other, "f")->error, 0);
}

static void an_excessive_trash_costs_only_its_own_subvolume(void **)
{
    discard_file(other, "precious", 10);
    rig.holder.base.space.room_bytes = QUOTA_BYTES;
    for (int i = 0; i < 6; i++)
        discard_file(limited, "f", QUOTA_BYTES);
    sweep();
    assert_int_equal(get(limited)->counters->trash_files, 6); /* they may be open */
    rig.now_ms += FS_EXCESS_GRACE_MS;
    uint64_t file = rig_make(limited, "f", S_IFREG);

    assert_int_equal(rig_write(file, 0, 1, 1, 0)->error, EDQUOT);
    make_file(other, "f", 10);
    rig_call(FS_CALL(UNREGISTER_CLIENT, unregister_client, FS_MESSAGE(Unregister, unregister)));
    rig_confine(other); /* it has reported nothing yet, but can have none of them open */
    rig_use_no_key();
    sweep();
    assert_int_equal(get(limited)->counters->trash_files, 2);
    assert_int_equal(get(other)->counters->trash_files, 1);
    assert_int_equal(rig_write(file, 0, 1, 1, 0)->error, 0);
}

static void a_removal_can_be_undone_until_it_is_due(void **)
{
    uint64_t file = make_file(other, "f", 5000), trusted = rig.client;

    discard_file(other, "old", 10);
    rig_confine(other);
    rig.key = 0;
    rig.client = trusted;
    assert_int_equal(remove_subvolume(other, false, false), EBUSY);
    assert_int_equal(remove_subvolume(other, false, true), EAGAIN);
    assert_int_equal(remove_subvolume(other, true, false), 0);
    assert_int_equal(remove_subvolume(other, false, false), 0);
    assert_true(totals()->bytes == 0 && totals()->trash_bytes == 5010 && totals()->clients == 1 && totals()->keys == 0);
    assert_null(rig_inode(file));
    assert_int_equal(rig_lookup(other, "f")->error, ESTALE);
    assert_int_equal(rig_undo("", 1, false)->n_changes, 0);
    assert_int_equal(RIG_CALL(ADD_KEY, AddKey, add_key, .subvolume = other)->error, ENOENT);
    rig_check();

    uint64_t successor = rig_subvolume("other", 0, 0);
    assert_int_equal(restore(other), EEXIST);
    assert_int_equal(remove_subvolume(successor, false, false), 0);
    rig.now_ms += RIG_DAY_MS - 1;
    sweep();
    assert_int_equal(restore(other), 0);
    assert_int_equal(restore(other), 0);
    assert_int_equal(rig_inode(file)->size, 5000);
    rig.now_ms += 1;
    sweep();
    assert_null(get(successor));
    assert_int_equal(get(other)->state, FS__STATE__ACTIVE);
}

static void a_full_store_deletes_the_oldest_removed_one_first(void **)
{
    memory_map.is_full = true;
    assert_int_equal(remove_subvolume(other, false, false), 0);
    rig.now_ms += 1;
    assert_int_equal(remove_subvolume(limited, false, false), 0);
    rig_pass(FS_JOB_SPACE);
    rig.now_ms += FS_LAST_RESORT_MS;
    sweep();
    assert_null(get(other));
    assert_int_equal(restore(limited), 0);
}

/* Each step is the first of a new holder. */
static void the_sweep_survives_a_takeover_after_each_step(void **)
{
    uint64_t kept = make_file(limited, "kept", 10), shared = make_file(other, "shared", 10), directory = other;
    uint32_t steps = 0;

    for (int depth = 0; depth < 40; depth++) {
        assert_int_equal(rig_write(rig_make(directory, "a", S_IFREG), 0, 10, 20, 100)->error, 0);
        assert_int_equal(link_to(shared, directory, "z"), 0);
        discard_file(directory, "old", 10);
        directory = rig_make(directory, "d", S_IFDIR);
    }
    RIG_CALL(RESIZE, Resize, resize, .inode = shared);
    assert_int_equal(remove_subvolume(other, true, true), 0);
    assert_int_equal(restore(other), ENOENT);
    while (get(other) != NULL) {
        struct rig_step step = {.job = FS_JOB_SUBVOLUMES, .before = {.limit = 2}};

        rig_take_over();
        assert_int_equal(memory_map_run(rig_run_step, &step), 0);
        steps++;
        if (steps == 200)
            rig_pass(FS_JOB_SUBVOLUME_TRASH);
        assert_true(steps <= 201);
        rig_check();
    }
    rig_sweep();
    assert_int_equal(rig_count(rig_rows(FS_ROW_INODE)), 3);
    assert_int_equal(rig_count(rig_rows(FS_ROW_NEEDLE)), 1);
    assert_non_null(rig_inode(kept));
    rig_audit();
}

static void the_check_misses_no_lost_row_and_the_file_system_leaves_none(void **)
{
    const char types[] = {FS_ROW_SUBVOLUME, FS_ROW_SUBVOLUME_COUNTERS, FS_ROW_SUBVOLUME_NAME, FS_ROW_SUBVOLUME_KEY, FS_ROW_REMOVAL,
                          FS_ROW_KEY};

    RIG_CALL(ADD_KEY, AddKey, add_key, .subvolume = limited);
    assert_int_equal(remove_subvolume(other, false, false), 0);
    for (size_t i = 0; i < sizeof types; i++)
        assert_true(rig_check_without(memory_map_find(bytes_of(&types[i], 1))) > 0);
    RIG_CALL(REMOVE_FILE_SYSTEM, RemoveFileSystem, remove_file_system, .entry = rig_entry(0), .is_forced = true, .purges = true);
    rig_pass(FS_JOB_REMOVAL);
    assert_int_equal(memory_map.count, 1);
}

static void a_labelled_key_is_added_once(void **)
{
    Fs__AddKey *add = FS_MESSAGE(AddKey, add_key, .subvolume = other, .label = (char *)"node");
    Fs__Call *call = FS_CALL(ADD_KEY, add_key, add);
    uint64_t id = rig_call(call)->keys[0]->id;

    assert_int_equal(rig_call(call)->keys[0]->id, id);
    assert_int_equal(rig_call(call)->keys[0]->proof_secret.len, 0);
    add->is_read_only = true;
    assert_false(rig_call(call)->existed);
    assert_int_equal(RIG_CALL(REMOVE_KEY, RemoveKey, remove_key, .id = id)->error, 0);
    assert_int_equal(RIG_CALL(LIST_KEYS, ListKeys, list_keys, .subvolume = other)->n_keys, 1);
}

static void one_subvolume_cannot_use_up_the_mounts_and_keys(void **)
{
    rig_confine(limited);
    for (uint32_t i = 1; i <= FS_CLIENTS_MAX; i++)
        assert_int_equal(rig_register(false) != 0, i < FS_CLIENTS_MAX);
    rig_use_no_key();
    for (uint32_t i = 1; i <= FS_KEYS_MAX; i++)
        assert_int_equal(RIG_CALL(ADD_KEY, AddKey, add_key, .subvolume = limited)->error, i < FS_KEYS_MAX ? 0 : EMFILE);
    for (uint32_t i = FS_KEYS_MAX; i <= FS_LIST_MAX; i++)
        rig_confine(other);
    rig_use_no_key();
    const Fs__Result *keys = RIG_CALL(LIST_KEYS, ListKeys, list_keys), *clients = RIG_CALL(LIST_CLIENTS, ListClients, list_clients);

    assert_true(keys->has_more && clients->has_more);
    assert_int_equal(RIG_CALL(LIST_KEYS, ListKeys, list_keys, .after = keys->keys[FS_LIST_MAX - 1]->id)->n_keys, 1);
    assert_int_equal(RIG_CALL(LIST_CLIENTS, ListClients, list_clients, .after = clients->clients[FS_LIST_MAX - 1]->id)->n_clients,
                     2);
    while (RIG_CALL(ADD_KEY, AddKey, add_key)->error == 0)
        arena_release(&rig.arena);
    assert_int_equal(totals()->keys, FS_SYSTEM_KEYS_MAX);
    assert_int_equal(remove_subvolume(limited, true, false), 0);
}

static void the_mounts_of_a_shared_key_are_removed_in_batches(void **)
{
    uint64_t key = RIG_CALL(ADD_KEY, AddKey, add_key)->keys[0]->id;

    rig.key = key;
    for (uint32_t i = 0; i < 2 * FS_CLIENTS_MAX; i++)
        assert_int_not_equal(rig_register(false), 0);
    rig_use_no_key();
    assert_int_equal(RIG_CALL(REMOVE_KEY, RemoveKey, remove_key, .id = key)->error, 0);
    assert_int_equal(totals()->keys, 0);
    assert_int_equal(totals()->clients, FS_CLIENTS_MAX + 1);
    for (uint32_t waited_ms = 0; waited_ms < FS_CLIENT_EXPIRY_MS; waited_ms += FS_CLIENTS_PERIOD_MS) {
        rig.now_ms += FS_CLIENTS_PERIOD_MS;
        rig_pass(FS_JOB_CLIENTS);
    }
    assert_int_equal(totals()->clients, 1);
    rig_pass(FS_JOB_CLIENTS);
    assert_int_equal(totals()->clients, 0);
}

static uint64_t tenant_of(uint64_t key, uint64_t client, Fs__Call *call)
{
    call->file_system = rig.system;
    call->client = client;
    return fs_store_service.tenant_of(&rig.holder, key, arena_pack(&rig.arena, &call->base));
}

static Fs__Call *any_call(void)
{
    static Fs__Lookup lookup = FS__LOOKUP__INIT;
    Fs__Call *call = RIG_NEW(call);

    call->op_case = FS__CALL__OP_LOOKUP;
    call->lookup = &lookup;
    return call;
}

static uint64_t tenant_of_bucket(uint64_t key, uint64_t bucket)
{
    S3__Call inner = S3__CALL__INIT;

    inner.bucket = bucket;
    Fs__ObjectCall *call =
        FS_MESSAGE(ObjectCall, object_call, .subvolume = other, .call = fs_binary(arena_pack(&rig.arena, &inner.base)));

    return tenant_of(key, 0, FS_CALL(OBJECT_CALL, object_call, call));
}

/* Registers a further mount with the rig's key, and lets it make a call. */
static uint64_t tenant_of_new_mount(const char *subvolume)
{
    Fs__Register *r = FS_MESSAGE(Register, register, .top_directory = rig_text(subvolume), .enforces_acls = true);

    rig.client = 0;
    rig.client = rig_call(FS_CALL(REGISTER_CLIENT, register_client, r))->client;
    assert_int_equal(RIG_CALL(GET_INODE, GetInode, get_inode, .inode = other)->error, 0);
    return tenant_of(rig.key, rig.client, any_call());
}

static void each_subvolume_and_bucket_has_its_own_turns(void **)
{
    uint64_t key = RIG_CALL(ADD_KEY, AddKey, add_key)->keys[0]->id, stranger = key + 1;
    uint64_t of_other = tenant_of_new_mount("other"), of_limited = tenant_of_new_mount("limited"), of_all = tenant_of_new_mount("");
    const uint64_t tenants[] = {0,
                                of_other,
                                of_limited,
                                of_all,
                                tenant_of_bucket(0, other),
                                tenant_of_bucket(0, other + 1),
                                tenant_of(0, 0, any_call()),
                                tenant_of(stranger, 0, any_call())};

    for (size_t i = 0; i < ARRAY_LEN(tenants); i++)
        for (size_t k = 0; k < i; k++)
            assert_int_not_equal(tenants[i], tenants[k]);
    rig.key = key;
    assert_int_equal(tenant_of_new_mount("other"), of_other);
    assert_int_equal(tenant_of(stranger, rig.client, any_call()), tenants[7]);
    assert_int_equal(tenant_of_bucket(stranger, other), tenants[7]);
    for (uint64_t directory = 1; directory <= 3; directory++) { /* the calls of `dfs du` share the turns of one tenant */
        assert_int_equal(tenant_of(0, 0, FS_CALL(LIST, list, FS_MESSAGE(List, list, .directory = directory))), tenants[6]);
        assert_int_equal(tenant_of(stranger, 0, FS_CALL(LIST, list, FS_MESSAGE(List, list, .directory = directory))), tenants[7]);
    }
    assert_int_equal(fs_store_service.tenant_of(&rig.holder, stranger, BYTES_LIT("\x10\xff")), tenants[7]);
    rig_use_no_key();
}

static const Fs__Result *register_exclusively(const char *subvolume, uint64_t directory, uint64_t owner)
{
    Fs__Exclusion *exclusion = FS_MESSAGE(Exclusion, exclusion, .directory = directory, .owner = owner);
    Fs__Register *r = FS_MESSAGE(Register, register, .top_directory = rig_text(subvolume), .exclusion = exclusion);

    return rig_call(FS_CALL(REGISTER_CLIENT, register_client, r));
}

static void an_exclusive_mount_yields_only_when_it_is_silent(void **)
{
    uint64_t first = register_exclusively("limited", 1, 1)->client;

    assert_int_equal(register_exclusively("limited", 1, 1)->error, 0);
    assert_int_equal(register_exclusively("limited", 1, 2)->error, EBUSY);
    assert_int_equal(register_exclusively("limited", 2, 2)->error, 0);
    assert_int_equal(register_exclusively("other", 1, 2)->error, 0);
    for (uint32_t waited_ms = 0; waited_ms < FS_CLIENT_SILENT_MS; waited_ms += FS_CLIENTS_PERIOD_MS) {
        rig.now_ms += FS_CLIENTS_PERIOD_MS;
        rig_pass(FS_JOB_CLIENTS);
    }
    assert_int_equal(register_exclusively("limited", 1, 2)->error, 0);
    rig.client = first;
    assert_int_equal(rig_create(limited, "f", S_IFREG)->error, FS_CLIENT_EXPIRED);
    assert_int_equal(register_exclusively("limited", 1, 1)->error, EBUSY);
}

static void the_sweep_empties_the_queue_of_deferred_writes(void **)
{
    Fs__Extent *extent = FS_MESSAGE(Extent, extent, .offset = 2 * FS_INLINE_BYTES, .length = 4, .data = rig_text("data"));
    uint64_t file = rig_make(other, "f", S_IFREG);
    Fs__Commit *commit = FS_MESSAGE(Commit, commit, .inode = file, .n_extents = 1, .extents = &extent, .defers = true);

    assert_int_equal(rig_call(FS_CALL(COMMIT, commit, commit))->error, 0);
    assert_int_equal(RIG_CALL(RESIZE, Resize, resize, .inode = file)->error, 0);
    assert_int_equal(rig_call(FS_CALL(COMMIT, commit, commit))->error, 0);
    rig_use_no_key();
    assert_int_equal(remove_subvolume(other, true, true), 0);
    assert_int_equal(RIG_CALL(PLAN_DRAIN, PlanDrain, plan_drain)->n_drains, 2);
    sweep();
    assert_null(get(other));
    assert_int_equal(totals()->deferred_bytes, 0);
}

static void a_listing_has_pages(void **)
{
    Fs__ListSubvolumes *list = FS_MESSAGE(ListSubvolumes, list_subvolumes, .limit = 1);

    assert_int_equal(remove_subvolume(limited, false, false), 0);
    const uint64_t expected[] = {rig_subvolume("l", 0, 0), limited, rig_subvolume("limited", 0, 0), other};

    for (size_t i = 0; i < ARRAY_LEN(expected); i++) {
        const Fs__Result *r = rig_call(FS_CALL(LIST_SUBVOLUMES, list_subvolumes, list));

        assert_int_equal(r->subvolumes[0]->id, expected[i]);
        assert_int_equal(r->has_more, i + 1 < ARRAY_LEN(expected));
        list->after_name = r->subvolumes[0]->name;
        list->after_id = expected[i];
    }
}

static uint32_t pick(uint32_t count)
{
    static uint64_t draws;

    return (uint32_t)(rand_mix64(++draws) % count);
}

/* The id in a random row of that type, or 0. */
static uint64_t pick_id(enum fs_row_type type)
{
    struct rig_rows rows = rig_rows(type);

    if (rig_count(rows) == 0)
        return 0;
    return be64_get(rows.first[pick((uint32_t)rig_count(rows))]->key.p + 1);
}

static void change_files(const char *name)
{
    uint64_t inode = pick_id(FS_ROW_INODE), directory = pick_id(pick(2) == 0 ? FS_ROW_INODE : FS_ROW_SUBVOLUME);

    switch (pick(8)) {
    case 0:
        link_to(inode, directory, name);
        break;
    case 1:
        rig_unlink(directory, name, pick(2));
        break;
    case 2:
        rig_rename(directory, name, pick(2) == 0 ? inode : directory, "a");
        break;
    case 3:
        RIG_CALL(RESIZE, Resize, resize, .inode = inode, .size = pick(2));
        break;
    case 4:
    case 5:
        rig_write(inode, pick(100), 1 + pick(100), 1, 0);
        break;
    default:
        rig_create(directory, name, pick(3) == 0 ? S_IFDIR : S_IFREG);
    }
}

static void administer(const char *name)
{
    uint64_t id = pick_id(FS_ROW_SUBVOLUME);

    switch (pick(8)) {
    case 0:
        remove_subvolume(id, true, pick(3) == 0);
        break;
    case 1:
        restore(id);
        break;
    case 2:
        RIG_CALL(ADD_KEY, AddKey, add_key, .subvolume = id, .label = (char *)name);
        break;
    case 3:
        assert_int_equal(rig_undo("", rig.now_ms - RIG_HOUR_MS, false)->error, 0);
        break;
    case 4:
        rig_create_subvolume(name, pick(300), pick(12));
        break;
    case 5:
        rig.now_ms += 5 * RIG_HOUR_MS;
        rig_sweep();
        break;
    default:
        sweep();
    }
}

static void random_calls_that_miss_blocks_keep_the_rows_consistent(void **)
{
    for (int i = 0; i < 10000; i++) {
        const char name[] = {(char)('a' + pick(4)), '\0'};

        rig.now_ms++;
        memory_map.miss_at = pick(16);
        if (pick(10) != 0) {
            change_files(name);
            continue;
        }
        administer(name);
        rig_check();
        arena_release(&rig.arena);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(creation_is_validated_and_can_be_repeated, set_up, tear_down),
        cmocka_unit_test_setup_teardown(quotas_are_exact_and_stop_no_other, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_survey_finds_the_fullest_of_many_in_steps, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nothing_crosses_a_boundary, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_undo_goes_on_after_a_full_subvolume, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_excessive_trash_costs_only_its_own_subvolume, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removal_can_be_undone_until_it_is_due, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_full_store_deletes_the_oldest_removed_one_first, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_sweep_survives_a_takeover_after_each_step, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_check_misses_no_lost_row_and_the_file_system_leaves_none, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_labelled_key_is_added_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_subvolume_cannot_use_up_the_mounts_and_keys, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_mounts_of_a_shared_key_are_removed_in_batches, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_sweep_empties_the_queue_of_deferred_writes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_exclusive_mount_yields_only_when_it_is_silent, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_subvolume_and_bucket_has_its_own_turns, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_listing_has_pages, set_up, tear_down),
        cmocka_unit_test_setup_teardown(random_calls_that_miss_blocks_keep_the_rows_consistent, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
