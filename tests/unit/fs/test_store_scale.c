/* The holder on a real map, on the cluster in memory.  It asserts that a call on a cold map fetches its blocks together, and prints
 * CPU times.  DFS_TEST_ROWS sets the number of files. */
#include "tests/unit/map/rig.h"

#include <inttypes.h>

#include "gateway/fs/store/holder.h"
#include "gateway/service/grants.h"

#define CACHE_BYTES       (24u << 20)
#define SENDERS           64u
#define EXTENTS           40000u
#define COLD_ATTEMPTS_MAX 20u
#define SYSTEM            5u

static uint64_t file_count = 10000, next_file;
static struct fs_store store;
static struct holder holder;
static void *service;
static struct arena arena;

struct sender {
    struct map_call call;
    struct bytes request;
    char buffer[128];
    bool is_running, keeps_result;
    uint32_t attempts;
    Fs__Result *result;
};

static int run_request(struct map_call *call, struct map_txn *t)
{
    struct sender *s = CONTAINER_OF(call, struct sender, call);

    s->attempts++;
    return fs_store_service.serve(service, t, s->request);
}

static void on_response(struct map_call *call, int rc, struct bytes response)
{
    struct sender *s = CONTAINER_OF(call, struct sender, call);

    assert_int_equal(rc, 0);
    assert_true(response.n != 0 && response.p[0] != 1 << 3); /* the error would be the first field */
    s->result = s->keeps_result ? arena_unpack(&arena, &fs__result__descriptor, response) : NULL;
    s->is_running = false;
}

static void send_call(struct sender *s, Fs__Call *call)
{
    call->file_system = SYSTEM;
    s->request =
        s->keeps_result ? arena_pack(&arena, &call->base) : bytes_of(s->buffer, fs__call__pack(call, (uint8_t *)s->buffer));
    s->call.run = run_request;
    s->call.done = on_response;
    s->call.ticket.counter++;
    s->is_running = true;
    assert_int_equal(map_start(holder.map, &s->call), 0);
}

static uint32_t attempts; /* of the last call */

static Fs__Result *call_holder(Fs__Call *call)
{
    struct sender s = {.keeps_result = true};

    send_call(&s, call);
    RUN_UNTIL(!s.is_running);
    assert_non_null(s.result);
    attempts = s.attempts;
    return s.result;
}

#define CALL(CASE, Type, type, ...) call_holder(FS_CALL(CASE, type, FS_MESSAGE(Type, type, __VA_ARGS__)))

static void take(void)
{
    static uint64_t id;

    open_as(&holder, ++id);
    assert_non_null(service = fs_store_service.held(&store, 1, holder.map));
}

static void release(void)
{
    fs_store_service.releasing(service);
    flush(&holder);
    end(&holder, map_close);
    fs_store_service.released(service);
}

/* The next holder has no block in memory. */
static void take_over(void)
{
    release();
    take();
}

static void expect_few_attempts(const char *what)
{
    print_message("%-36s %8" PRIu32 " attempts\n", what, attempts);
    assert_in_range(attempts, 2, COLD_ATTEMPTS_MAX);
}

static int start_file_system(void **)
{
    Fs__Entry *entry = FS_MESSAGE(Entry, entry, .name = (char *)"scale", .id = SYSTEM, .partition = 1);

    set_up(1, CACHE_BYTES, NULL);
    store = (struct fs_store){.loop = loop, .undo_days = 1};
    take();
    CALL(CREATE_FILE_SYSTEM, CreateFileSystem, create_file_system, .entry = entry);
    return 0;
}

static int stop_file_system(void **)
{
    release();
    tear_down();
    arena_release(&arena);
    return 0;
}

/* ---- many files ---- */

enum work { CREATING, LOOKING_UP, UNLINKING };

static bool keep_sending(struct sender *senders, enum work work, uint64_t end_file)
{
    bool is_done = true;

    for (struct sender *s = senders; s < senders + SENDERS; s++) {
        if (!s->is_running && next_file < end_file) {
            char text[20];
            ProtobufCBinaryData name = {(size_t)snprintf(text, sizeof text, "%016" PRIx64, rand_mix64(next_file++)),
                                        (uint8_t *)text};

            if (work == CREATING)
                send_call(
                    s, FS_CALL(CREATE, create, FS_MESSAGE(Create, create, .directory = FS_ROOT_ID, .name = name, .mode = S_IFREG)));
            else if (work == LOOKING_UP)
                send_call(s, FS_CALL(LOOKUP, lookup, FS_MESSAGE(Lookup, lookup, .directory = FS_ROOT_ID, .name = name)));
            else
                send_call(s, FS_CALL(UNLINK, unlink, FS_MESSAGE(Unlink, unlink, .directory = FS_ROOT_ID, .name = name)));
        }
        is_done &= !s->is_running;
    }
    return is_done;
}

static void work_on_files(const char *what, enum work work, uint64_t first, uint64_t count)
{
    struct sender senders[SENDERS];
    uint64_t session = work != LOOKING_UP ? open_session(holder.map) : 0, cpu_ns = clock_thread_cpu_ns(), reads = fake.reads;

    for (uint32_t i = 0; i < SENDERS; i++)
        senders[i] = (struct sender){.call.ticket = {session, i, 0}};
    next_file = first;
    RUN_UNTIL(keep_sending(senders, work, first + count));
    print_message("%-36s %8.1f us %7.3f reads\n", what, (double)(clock_thread_cpu_ns() - cpu_ns) / 1e3 / (double)count,
                  (double)(fake.reads - reads) / (double)count);
}

static void a_large_directory_is_listed_and_restored_in_few_attempts(void **)
{
    uint64_t tenth = file_count / 10;
    Fs__Undo *undo = FS_MESSAGE(Undo, undo, .since_ms = 1);

    work_on_files("create, the first tenth", CREATING, 0, tenth);
    work_on_files("create, up to the last tenth", CREATING, tenth, file_count - 2 * tenth);
    work_on_files("create, the last tenth", CREATING, file_count - tenth, tenth);
    work_on_files("lookup", LOOKING_UP, 0, tenth);
    take_over();
    assert_int_equal(CALL(LIST, List, list, .directory = FS_ROOT_ID, .wants_inodes = true)->n_entries, FS_LIST_MAX);
    expect_few_attempts("a cold list with inodes");
    work_on_files("unlink", UNLINKING, 0, tenth);
    take_over();
    undo->position = call_holder(FS_CALL(UNDO, undo, undo))->position;
    expect_few_attempts("a cold undo");
    while (undo->position != NULL) {
        Fs__Position position = *undo->position;

        arena_release(&arena);
        undo->position = &position;
        undo->position = call_holder(FS_CALL(UNDO, undo, undo))->position;
    }
    assert_int_equal(CALL(POLL, Poll, poll, .n_open_inodes = 0)->usage->files, file_count);
}

/* ---- many extents ---- */

/* Extents of 2 bytes that are `stride` apart, in one needle.  They are committed, or moved if there is a version. */
static Fs__Inode *write_extents(uint64_t id, uint64_t offset, uint64_t stride, uint32_t count, uint64_t version)
{
    static uint64_t key = UINT64_C(1) << 40; /* above those of the journal */
    Grants__Grant grant = {PROTOBUF_C_MESSAGE_INIT(&grants__grant__descriptor), .volume = 999, .first_key = ++key, .count = 1};
    Grants__OpenGrant open = {PROTOBUF_C_MESSAGE_INIT(&grants__open_grant__descriptor), &grant};
    Fs__Needle *needle = FS_MESSAGE(Needle, needle, .volume = 999, .key = key, .size = 2 * count,
                                    .grant = call_holder(FS_CALL(OPEN_GRANT, open_grant, &open))->grant);
    Fs__Extent **extents = arena_array(&arena, count, sizeof(Fs__Extent *));

    for (uint32_t i = 0; i < count; i++)
        *(extents[i] = arena_alloc(&arena, sizeof(Fs__Extent))) =
            *FS_MESSAGE(Extent, extent, .offset = offset + i * stride, .length = 2, .needle = 1, .needle_offset = 2 * i);
    if (version != 0)
        return CALL(MOVE, Move, move, .inode = id, .version = version, .n_needles = 1, .needles = &needle, .n_extents = count,
                    .extents = extents)
            ->inodes[0];
    return CALL(COMMIT, Commit, commit, .inode = id, .n_needles = 1, .needles = &needle, .n_extents = count, .extents = extents)
        ->inodes[0];
}

static bool is_swept(void)
{
    arena_release(&arena);
    return CALL(GET_FILE_SYSTEM, GetFileSystem, get_file_system)->file_system->state == FS__STATE__SWEPT;
}

static void a_fragmented_file_is_changed_in_few_attempts(void **)
{
    uint64_t id =
        CALL(CREATE, Create, create, .directory = FS_ROOT_ID, .name = {1, (uint8_t *)"f"}, .mode = S_IFREG)->inodes[0]->id;
    const Fs__Result *r;

    for (uint64_t i = 0; i < EXTENTS; i += 1000)
        write_extents(id, 2 * i, 2, 1000, 0);
    take_over();
    uint64_t version = write_extents(id, 1, 2 * EXTENTS / 1000, 1000, 0)->version;
    expect_few_attempts("a cold commit of scattered extents");
    take_over();
    assert_int_equal(write_extents(id, 10, 2 * EXTENTS / 1000, 1000, version)->live_bytes, 2 * EXTENTS);
    expect_few_attempts("a cold move of scattered extents");
    take_over();
    do {
        r = CALL(RESIZE, Resize, resize, .inode = id, .size = EXTENTS);
        assert_int_equal(r->inodes[0]->live_bytes, r->inodes[0]->size);
    } while (r->has_more);

    Fs__Entry *entry = CALL(GET_FILE_SYSTEM, GetFileSystem, get_file_system)->file_system->entry;
    CALL(REMOVE_FILE_SYSTEM, RemoveFileSystem, remove_file_system, .entry = entry, .purges = true);
    RUN_UNTIL(is_swept());
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start_file_system, stop_file_system)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_large_directory_is_listed_and_restored_in_few_attempts),
        TEST(a_fragmented_file_is_changed_in_few_attempts),
    };
    const char *rows = getenv("DFS_TEST_ROWS");

    if (rows != NULL)
        file_count = strtoull(rows, NULL, 10);
    rig_start();
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    rig_stop();
    return failed;
}
