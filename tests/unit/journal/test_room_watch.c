/* Which collections the renewals of a journal ask for, and what it remembers of the responses. */
#include "tests/unit/bench/unit.h"

#include <stdio.h>

#include "gateway/journal/room_watch.h"

static bool get(struct room_watch *w, uint32_t number, uint64_t now_ms, struct collection_room *out)
{
    char name[JOURNAL_NAME_MAX];

    snprintf(name, sizeof name, "s3@%u", number);
    return room_watch_get(w, name, now_ms, out);
}

/* Returns how many collections it has asked for. */
static uint32_t renew(struct room_watch *w, uint64_t now_ms, struct collection_room reported)
{
    struct named_rooms rooms;

    room_watch_choose(w, now_ms, &rooms);
    for (uint32_t i = 0; i < rooms.count; i++)
        rooms.list[i].room = reported;
    room_watch_update(w, &rooms);
    return rooms.count;
}

static void the_last_known_room_stays_until_nobody_wants_it(void **)
{
    struct room_watch w = {0};
    struct collection_room room;

    assert_true(get(&w, 1, 0, &room));
    assert_true(room.room_bytes == UINT64_MAX);
    renew(&w, 0, (struct collection_room){.room_bytes = 7, .smallest_disk_bytes = 9});
    renew(&w, 1000, (struct collection_room){0}); /* a new leader */
    assert_false(get(&w, 1, 1000, &room));
    assert_int_equal(room.room_bytes, 7);
    assert_int_equal(renew(&w, ROOM_WATCH_MS, room), 1);
    assert_int_equal(renew(&w, 1000 + ROOM_WATCH_MS, room), 0);
    room_watch_release(&w);
}

static void a_collection_without_disks_is_awaited_only_once(void **)
{
    struct room_watch w = {0};
    struct collection_room room;

    get(&w, 1, 0, &room);
    assert_true(room_watch_awaits(&w, "s3@1"));
    renew(&w, 0, (struct collection_room){0});
    assert_false(room_watch_awaits(&w, "s3@1"));
    room_watch_release(&w);
}

static void many_collections_take_turns_and_are_bounded(void **)
{
    struct room_watch w = {0};
    struct collection_room room;

    for (uint32_t i = 0; i <= ROOM_WATCH_MAX; i++)
        assert_int_equal(get(&w, i, 0, &room), i < ROOM_WATCH_MAX);
    for (uint64_t round = 1; round <= 2; round++) {
        for (uint32_t i = 0; i < ROOM_WATCH_MAX / REGISTER_ROOMS_MAX; i++)
            renew(&w, 0, (struct collection_room){.room_bytes = round, .smallest_disk_bytes = 9});
        for (uint32_t i = 0; i <= ROOM_WATCH_MAX; i++) {
            assert_false(get(&w, i, 0, &room));
            assert_true(room.room_bytes == (i < ROOM_WATCH_MAX ? round : UINT64_MAX));
        }
    }
    room_watch_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_last_known_room_stays_until_nobody_wants_it),
        cmocka_unit_test(a_collection_without_disks_is_awaited_only_once),
        cmocka_unit_test(many_collections_take_turns_and_are_bounded),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
