/* The file of a recovery point, and the rules by which points expire. */
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "tests/unit/engine/unit.h"
#include "volume/backup/backup_dir.h"
#include "volume/backup/point_expiry.h"

#define HOUR_S 3600u
#define DAY_S  86400u
#define NOW_S  (1000u * DAY_S)
#define COUNT  (3u * 24u * 6u)

static void a_damaged_file_is_rejected(void **)
{
    struct point_volume volumes[] = {{1, 7, 2, 100, 40}, {5, 9, 0, 8, 0}};
    struct point in = {.number = 3, .time_s = 9, .complete_s = 9, .volumes = volumes, .count = 2}, out;
    struct point_hold hold = {.journal_id = 4, .point = 2, .lost = 1};
    struct bytes file;

    in.holds = (struct point_holds){.v = &hold, .count = 1};
    in.saved[SAVED_POLICIES] = BYTES_LIT("policies");
    assert_int_equal(point_encode(&in, &file), 0);
    assert_int_equal(point_decode(file, &out), 0);
    assert_true(out.holds.count == 1 && out.holds.v[0].journal_id == 4 && out.holds.v[0].point == 2 && point_has_loss(&out));
    assert_memory_equal(out.volumes, volumes, sizeof volumes);
    assert_true(out.number == 3 && out.saved[SAVED_JOURNALS].n == 0 && bytes_eq(out.saved[SAVED_POLICIES], BYTES_LIT("policies")));
    point_release(&out);
    char *p = (char *)(uintptr_t)file.p;
    for (size_t i = 0; i < file.n; i++) {
        assert_int_not_equal(point_decode(bytes_of(p, i), &out), 0);
        p[i] ^= 0x40;
        assert_int_not_equal(point_decode(file, &out), 0);
        uint32_t crc = be32_get(p + file.n - 4);
        be32_put(p + file.n - 4, crc32c(0, p, file.n - 4)); /* the lengths must be checked as well */
        if (point_decode(file, &out) == 0)
            point_release(&out);
        be32_put(p + file.n - 4, crc);
        p[i] ^= 0x40;
    }
    free(p);
}

/* Otherwise the volume would count as listed by no point, and be removed early. */
static void a_volume_is_found_beside_an_empty_one_with_its_id(void **)
{
    struct backup_volume v[] = {{.id = 1, .collection = "a"}, {.id = 1, .collection = "b", .bytes = {8}, .history.file_id = 7}};

    assert_ptr_equal(backup_dir_find(&(struct backup_dir){.volumes = v, .count = 2}, &(struct point_volume){.id = 1, .file_id = 7}),
                     &v[1]);
}

/* Six points an hour for three days, up to now. */
static struct point_list three_days(void)
{
    static struct point v[COUNT];

    for (uint32_t i = 0; i < COUNT; i++)
        v[i] = (struct point){.number = i + 1, .time_s = NOW_S - (COUNT - 1 - i) * 600u, .live_bytes = 1000};
    return (struct point_list){v, COUNT, COUNT};
}

static struct point_terms terms_of(uint64_t keep_s, uint64_t now_s, uint64_t accepted)
{
    return (struct point_terms){.keep_s = keep_s, .now_s = now_s, .latest_s = now_s, .accepted = accepted};
}

static unsigned count_kept(const struct point_list *list, struct point_terms terms)
{
    bool is_expired[COUNT];
    unsigned kept = 0;

    points_mark_expired(list, &terms, is_expired);
    for (size_t i = 0; i < COUNT; i++)
        kept += !is_expired[i];
    assert_false(is_expired[COUNT - 1]);
    return kept;
}

static void all_points_of_the_last_hour_stay_and_one_of_each_earlier_hour(void **)
{
    struct point_list list = three_days();

    assert_int_equal(count_kept(&list, terms_of(DAY_S, NOW_S, 0)), 7 + 23);
    assert_int_equal(count_kept(&list, terms_of(DAY_S, 2 * NOW_S, 0)), 1);
    assert_int_equal(count_kept(&list, terms_of(0, NOW_S, 0)), 1);
}

static void a_mass_delete_stops_expiry_until_it_is_accepted(void **)
{
    struct point_list list = three_days();

    list.v[COUNT - 1].live_bytes = 500;
    assert_int_equal(points_find_halved(&list, 0), COUNT);
    list.v[COUNT - 1].live_bytes = 499;
    assert_int_equal(points_find_halved(&list, 0), COUNT - 1);
    assert_int_equal(count_kept(&list, terms_of(DAY_S, 2 * NOW_S, 0)), COUNT);
    assert_int_equal(count_kept(&list, terms_of(DAY_S, NOW_S, COUNT)), 7 + 23);
}

static void so_does_a_delete_that_is_spread_over_days(void **)
{
    struct point_list list = three_days();

    for (uint32_t i = COUNT / 3; i < COUNT; i++)
        list.v[i].live_bytes = i < 2 * COUNT / 3 ? 600 : 360;
    assert_int_equal(points_find_halved(&list, 0), 2 * COUNT / 3);
}

static void the_newest_complete_point_never_expires(void **)
{
    struct point_list list = three_days();

    list.v[COUNT - 1].complete_s = list.v[COUNT - 30].complete_s = list.v[COUNT - 30].time_s;
    assert_int_equal(count_kept(&list, terms_of(DAY_S, NOW_S, 0)), 7 + 23 + 1);
    assert_int_equal(count_kept(&list, terms_of(DAY_S, 2 * NOW_S, 0)), 2);
}

static void a_held_point_never_expires(void **)
{
    struct point_list list = three_days();
    struct point_terms terms = terms_of(DAY_S, 2 * NOW_S, 0);
    struct point_hold hold = {.journal_id = 1, .point = 5, .lost = 0};

    terms.holds = (struct point_holds){.v = &hold, .count = 1};
    assert_int_equal(count_kept(&list, terms), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_damaged_file_is_rejected),
        cmocka_unit_test(a_volume_is_found_beside_an_empty_one_with_its_id),
        cmocka_unit_test(all_points_of_the_last_hour_stay_and_one_of_each_earlier_hour),
        cmocka_unit_test(a_mass_delete_stops_expiry_until_it_is_accepted),
        cmocka_unit_test(so_does_a_delete_that_is_spread_over_days),
        cmocka_unit_test(the_newest_complete_point_never_expires),
        cmocka_unit_test(a_held_point_never_expires),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
