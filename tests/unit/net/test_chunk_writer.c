/* The sizes of growing chunks.  test_object_client.c has the cases that need a server. */
#include "tests/unit/bench/unit.h"

#include <string.h>

#include "net/client/chunk_writer.h"

static void on_done(struct chunk_writer *w, int rc)
{
    assert_int_equal(rc, 0);
    loop_stop(w->client->loop);
}

/* Returns the room that a writer offers after `count` chunks, which are not written. */
static size_t room_after(uint32_t count, size_t grown_bytes_max)
{
    struct chunk_writer w = {.chunk_bytes = 3, .grown_bytes_max = grown_bytes_max, .window = 1, .done = on_done};
    struct object_client client = {0};
    char *room;

    assert_int_equal(loop_new("test", &client.loop), 0);
    assert_int_equal(chunk_writer_start(&client, &w), 0);
    assert_int_equal(chunk_writer_room(&w, &room), 3);
    w.list.count = count;
    size_t n = chunk_writer_room(&w, &room);
    memset(room, 1, n);
    w.list.count = 0;
    chunk_writer_finish(&w);
    loop_run(client.loop);
    chunk_writer_release(&w);
    loop_free(client.loop);
    return n;
}

static void chunks_double_up_to_their_limit(void **)
{
    assert_int_equal(room_after(CHUNK_WRITER_GROWTH - 1, 20), 3);
    assert_int_equal(room_after(CHUNK_WRITER_GROWTH, 20), 6);
    assert_int_equal(room_after(2 * CHUNK_WRITER_GROWTH, 20), 12);
    assert_int_equal(room_after(MANIFEST_CHUNKS_MAX - 1, 20), 20);
    assert_int_equal(room_after(MANIFEST_CHUNKS_MAX - 1, 0), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(chunks_double_up_to_their_limit)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
