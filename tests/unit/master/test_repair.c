/* Tests the pure parts of the planner: which replica is kept, when the mass-failure guard applies, and what is reported. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "master/repair/choice.h"
#include "master/repair/condition.h"
#include "master/repair/history.h"
#include "master/repair/repair_nodes.h"
#include "master/health/cluster_findings.h"
#include "master/repair/repair_stats.h"
#include "master/topology/disk_report.h"
#include "needle/check.h"

#define SERVERS 16u
#define GENERATION 5u

static struct data_node nodes[SERVERS];
static char said[16384];

static void append(void *, const char *text)
{
    snprintf(said + strlen(said), sizeof said - strlen(said), "%s\n", text);
}

static const struct reporter *listener(void)
{
    static const struct reporter s = {600, append, NULL};

    said[0] = '\0';
    return &s;
}

/* Of replication 001.  One letter per replica: Full, Unchecked, Corrupt, Weed, Gone; outside: old, larger, newer; from before a
 * vacuum, with as many files or with more. */
static const struct condition *volume_of(const char *letters)
{
    static struct replica_report reports[SERVERS];
    static struct replica replicas[SERVERS];
    static struct condition v;

    v.set_view = (struct set_view){.set = {.generation = GENERATION, .replication = 1}, .replication = 1, .wanted = 2};
    v.set_view.set.flags = strchr(letters, 'W') != NULL ? SET_IS_UNMANAGED : 0;
    for (uint32_t i = 0; letters[i] != '\0'; i++) {
        char c = letters[i];
        enum replica_role role = c < 'a' ? ROLE_FULL : ROLE_OUTSIDE;

        nodes[i] = (struct data_node){0};
        reports[i] = (struct replica_report){.generation = GENERATION + (c == 'n'), .corrupt = c == 'C'};
        reports[i].state = c == 'U' ? DFS_PB__REPLICA_STATE__REPLICA_UNVERIFIED : DFS_PB__REPLICA_STATE__REPLICA_HEALTHY;
        replicas[i] = (struct replica){.file_count = c == 'l' ? 11 : 10, .compact_revision = 1};
        if (c == 'b' || c == 'm')
            replicas[i] = (struct replica){.file_count = 15, .delete_count = c == 'b' ? 5 : 4};
        v.set_view.replicas[v.set_view.count++] = (struct replica_view){
            .role = role, .node = &nodes[i], .replica = &replicas[i], .report = &reports[i], .heard = c != 'G', .legacy = c == 'W'};
        set_record_put(&v.set_view.set, i + 1, role);
    }
    condition_judge(&v);
    return &v;
}

static void the_better_replica_is_never_retired(void **)
{
    static const struct {
        const char *replicas;
        bool last_may_go;
    } cases[] = {{"FFF", true},  {"FFo", true},  {"FFC", true},  {"CCC", true},  {"FFl", true},  {"FWo", true},  {"CCF", false},
                 {"CCo", false}, {"FUF", false}, {"FGo", false}, {"FFn", false}, {"FWl", false}, {"FWF", false}, {"FFW", false},
                 {"FWb", true},  {"FWm", false}};

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct condition *v = volume_of(cases[i].replicas);

        if ((condition_is_checked(v) && condition_why_keep(v, &v->set_view.replicas[2]) == NULL) != cases[i].last_may_go)
            fail_msg("%s", cases[i].replicas);
    }
}

static void a_replica_is_kept_for_a_key_that_one_member_reports_as_corrupt(void **)
{
    static const struct {
        uint32_t member_count, member_key, own_count, own_key;
        bool is_kept;
    } cases[] = {{0, 0, 0, 0, false}, {1, 7, 0, 0, true},    {1, 7, 1, 7, false},  {1, 7, 1, 8, true},  {1, 7, 2, 8, true},
                 {1, 0, 0, 0, false}, {20, 7, 20, 8, false}, {21, 7, 20, 7, true}, {1, 7, 20, 8, true}, {1, 7, 20, 7, false}};

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        uint64_t member_keys[REPORT_KEYS_MAX] = {cases[i].member_key};
        uint64_t own_keys[REPORT_KEYS_MAX] = {cases[i].own_key};
        struct replica_report member = {.corrupt = cases[i].member_count, .corrupt_keys = member_keys};
        struct replica_report own = {.corrupt = cases[i].own_count, .corrupt_keys = own_keys};
        struct condition v = *volume_of("FFo");
        struct replica_view *surplus = &v.set_view.replicas[2];

        v.set_view.replicas[0].report = &member;
        surplus->report = &own;
        assert_int_equal(condition_may_heal(&v, surplus), cases[i].is_kept);
        surplus->role = ROLE_FULL;
        assert_int_equal(condition_is_needed_by_scrub(&v, surplus), cases[i].is_kept);
    }
}

static void a_new_replica_of_an_unmanaged_set_is_left_to_the_controller(void **)
{
    static const struct replica_report broken = {.state = DFS_PB__REPLICA_STATE__REPLICA_BROKEN};
    static struct condition v;
    struct replica_view *newcomer = &v.set_view.replicas[2];

    v = *volume_of("FFo");
    assert_false(condition_will_join(&v, newcomer));
    v.set_view.set.flags = SET_IS_UNMANAGED | SET_WAS_MANAGED;
    assert_false(condition_will_join(&v, newcomer));
    v.set_view.set.flags = SET_IS_UNMANAGED;
    assert_true(condition_will_join(&v, newcomer));
    assert_false(condition_will_join(&v, &v.set_view.replicas[0]));
    newcomer->report = &broken;
    assert_false(condition_will_join(&v, newcomer));
}

/* A letter a server: . is there, x has just gone, o went long ago.  Blanks part the racks. */
static uint32_t mass_loss(const char *letters)
{
    struct repair_nodes ds = {0};
    uint32_t rack = 0, went;

    for (const char *c = letters; *c != '\0'; c++) {
        struct data_node *n = &nodes[ds.count];

        rack += *c == ' ';
        if (*c == ' ')
            continue;
        snprintf(n->url, sizeof n->url, "s%u", ds.count);
        snprintf(n->rack, sizeof n->rack, "r%u", rack);
        assert_non_null(repair_nodes_of(&ds, n));
        n->repair_node->now.heard = *c == '.';
        n->repair_node->went_ms = *c == 'x' ? 950 : *c == 'o' ? 800 : 0;
    }
    went = repair_nodes_mass_failure(&ds, 1000, 100);
    repair_nodes_release(&ds);
    return went;
}

static void the_mass_failure_guard_is_for_a_quarter_or_a_rack(void **)
{
    assert_int_equal(mass_loss("xx.."), 0);
    assert_int_equal(mass_loss("xxo."), 0);
    assert_int_equal(mass_loss("xxx........."), 3);
    assert_int_equal(mass_loss("xxx.........."), 0);
    assert_int_equal(mass_loss("xx .........."), 2);
    assert_int_equal(mass_loss("x. x. ......."), 0);
    assert_int_equal(mass_loss("x . ."), 0);
}

static struct room_claim copy_of(uint64_t bytes)
{
    return (struct room_claim){.bytes = bytes};
}

static void a_replica_needs_a_slot_and_its_bytes_in_one_directory(void **)
{
    struct node_uuid dirs[] = {{.room_bytes = 600}, {.room_bytes = 1000}};
    struct repair_node d = {.node = &nodes[0]};

    nodes[0] = (struct data_node){.up = true,
                                  .keeps_sets = true,
                                  .max_volumes = 2,
                                  .uuids = dirs,
                                  .uuid_count = 2,
                                  .disk_total_bytes = 9000,
                                  .disk_free_bytes = 1600};
    assert_int_equal(repair_node_best_dir(&d, DISK_TYPE_HDD, copy_of(0)), 1);
    assert_true(repair_node_has_room(&d, DISK_TYPE_HDD, copy_of(800)));
    assert_false(repair_node_has_room(&d, DISK_TYPE_HDD, copy_of(990)));
    promises_add(&d.now.promised, DISK_TYPE_HDD, 800, 1);
    assert_false(repair_node_has_room(&d, DISK_TYPE_HDD, copy_of(800)));
    assert_true(repair_node_has_room(&d, DISK_TYPE_HDD, copy_of(8)));
    promises_add(&d.now.promised, DISK_TYPE_ANY, 0, 1);
    assert_false(repair_node_has_room(&d, DISK_TYPE_HDD, copy_of(8)));
}

static void a_drained_replica_gets_the_best_other_directory(void **)
{
    struct node_uuid dirs[] = {
        {.room_bytes = 5000}, {.room_bytes = 5000}, {.room_bytes = 1000}, {.room_bytes = 9000, .disk_type = 1}};
    struct disk_report disks[] = {{.number = 0, .device = 0, .free_slots = 1},
                                  {.number = 1, .device = 0, .free_slots = 1},
                                  {.number = 2, .device = 2, .free_slots = 2},
                                  {.number = 3, .device = 3, .free_slots = 1}};
    struct repair_nodes ds = {0};
    struct repair_node *d;

    nodes[0] = (struct data_node){.up = true, .uuids = dirs, .uuid_count = 1, .disks = disks, .disk_count = 4};
    assert_non_null(d = repair_nodes_of(&ds, &nodes[0]));
    d->dirs[0].shards = 7;
    nodes[0].uuid_count = 4;
    assert_true(repair_nodes_follow_uuids(&nodes[0]) && d->dir_count == 4 && d->dirs[0].shards == 7 && d->dirs[3].shards == 0);
    assert_false(repair_node_dir_has_room(d, 4, copy_of(0)));
    assert_int_equal(repair_node_other_dir(d, 0, DISK_TYPE_HDD, copy_of(800)), 2); /* the first device may be failing */
    assert_int_equal(repair_node_other_dir(d, 0, DISK_TYPE_HDD, copy_of(990)), 1);
    assert_int_equal(repair_node_other_dir(d, 0, DISK_TYPE_ANY, copy_of(800)), 3);
    d->dirs[0].trial = (struct promise){4500, 1}; /* the second directory shares that space */
    assert_int_equal(repair_node_other_dir(d, 2, DISK_TYPE_HDD, copy_of(800)), DIR_NONE);
    assert_int_equal(repair_node_other_dir(d, 2, DISK_TYPE_HDD, copy_of(8)), 1);
    dirs[1].draining = true;
    assert_int_equal(repair_node_other_dir(d, 2, DISK_TYPE_HDD, copy_of(8)), DIR_NONE);
    d->now.local_bytes = 9000;
    assert_int_equal(repair_node_other_dir(d, 0, DISK_TYPE_ANY, copy_of(8)), DIR_NONE);
    repair_nodes_release(&ds);
}

static void the_replica_that_an_operator_moves_is_the_one_that_leaves(void **)
{
    static struct repair_node servers[3];
    static struct condition v;
    struct choice choice = {.volume = &v, .work_item = &(struct work_item){0}};

    v = *volume_of("FFF");
    for (uint32_t i = 0; i < 3; i++) {
        servers[i].node = &nodes[i];
        nodes[i].repair_node = &servers[i];
    }
    for (uint32_t leaves = 0; leaves < 3; leaves++) {
        for (uint32_t i = 0; i < 3; i++)
            v.set_view.replicas[i].leaving = i == leaves;
        struct placement stay = choice_keep_after_move(&choice);

        assert_int_equal(stay.count, 2);
        assert_false(placement_has(stay.nodes, stay.count, &nodes[leaves]));
    }
    strcpy(nodes[0].rack, "elsewhere"); /* the placement now needs the one that was to leave */
    struct placement stay = choice_keep_after_move(&choice);

    assert_true(stay.count == 2 && placement_has(stay.nodes, stay.count, &nodes[2]));
}

static void an_unreadable_replica_is_not_given_up_for_one_on_another_drained_disk(void **)
{
    static const struct replica_report unreadable = {.move_unreadable = true};
    static struct condition v;

    v = *volume_of("FF");
    for (uint32_t i = 0; i < 2; i++) {
        struct replica_view *c = &v.set_view.replicas[i];

        c->disk_draining = true;
        assert_int_equal(condition_has_sound_source(&v), i == 0);
        c->move = MOVE_FAILED;
        c->report = &unreadable;
        assert_int_equal(condition_has_sound_source(&v), i == 0);
    }
}

static void a_move_keeps_the_racks_and_the_hosts(void **)
{
    const struct condition *v = volume_of("FF");

    nodes[2] = (struct data_node){0};
    strcpy(nodes[1].addr.host, "second");
    assert_true(choice_move_is_safe(v, &nodes[0], &nodes[2]));
    assert_false(choice_move_is_safe(v, &nodes[1], &nodes[2]));
    strcpy(nodes[2].rack, "elsewhere");
    assert_false(choice_move_is_safe(v, &nodes[0], &nodes[2]));
}

static const struct findings *report(const struct repair_stats *c)
{
    static const struct file_count files;
    static struct findings all;
    const struct reporter *s = listener();

    findings_clear(&all, s->now_s);
    check_replicas(&(struct cluster_check){NULL, c, &files, s->now_s, &all, false});
    findings_report(&all, s);
    repair_stats_describe(c, false, s);
    return &all;
}

static void advice_that_does_not_fit_becomes_a_note(void **)
{
    struct repair_stats c = {.volumes = 3, .with = {[TRAIT_UNAVAILABLE] = 3}, .unavailable.count = 3};
    const struct findings *all;

    for (int i = 0; i < 3; i++)
        memset(c.unavailable.first[i], 'a' + i, 400);
    all = report(&c);
    assert_int_equal(all->of_kind[FINDING_UNREADABLE], 1);
    for (int i = 0; i < 3; i++)
        assert_non_null(strstr(said, c.unavailable.first[i]));
}

static void a_repair_is_told_in_sentences(void **)
{
    struct repair_stats c = {.volumes = 40,
                             .with = {[TRAIT_UNDER_REPLICATED] = 12, [TRAIT_BACKFILLING] = 2},
                             .bytes_per_s = 48u << 20,
                             .left_bytes = 17ull << 30,
                             .absent = {{{.url = "10.0.0.7:8080", .volumes = 12, .since_s = 120}}, 1}};

    report(&c);
    assert_string_equal(said, "12 volumes are under-replicated. "
                              "12 replicas on 10.0.0.7:8080 have been offline since 1970-01-01 00:02:00 UTC.\n"
                              "Replicas are being rebuilt at 48.0 MiB/s, with about 6 min left.\nNo data is lost.\n");
    assert_false(repair_stats_settled(&c) || repair_stats_needs_operator(&c));
    c.corrupt_records = 1;
    report(&c);
    assert_null(strstr(said, "No data is lost"));
    assert_true(repair_stats_needs_operator(&c));
}

static void a_loss_is_remembered_through_many_restarts(void **)
{
    static struct history h;

    history_note(&h, 1, &(struct event){EVENT_DIR_LOST, "a:1", 0, 3, NULL});
    for (uint32_t i = 0; i < HISTORY_LINES_MAX + 2; i++)
        history_note(&h, 2, &(struct event){EVENT_BACK, "b:1", 0, 0, NULL});
    for (uint32_t i = 0; i < 1000; i++)
        history_note(&h, 60 + i, &(struct event){EVENT_MADE, "c:1", 7 + i, 1, NULL});
    history_describe(&h, listener());
    assert_int_equal(h.count, HISTORY_LINES_MAX);
    assert_ptr_equal(strstr(said, "1970-01-01 00:00:01 UTC: a:1 lost a directory with 3 replicas.\n"), said);
    assert_non_null(strstr(said, "00:01:00 UTC, within 16 min: c:1 rebuilt 1000 missing replicas (first volume 7).\n"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_better_replica_is_never_retired),
        cmocka_unit_test(a_replica_is_kept_for_a_key_that_one_member_reports_as_corrupt),
        cmocka_unit_test(a_new_replica_of_an_unmanaged_set_is_left_to_the_controller),
        cmocka_unit_test(the_mass_failure_guard_is_for_a_quarter_or_a_rack),
        cmocka_unit_test(a_replica_needs_a_slot_and_its_bytes_in_one_directory),
        cmocka_unit_test(a_drained_replica_gets_the_best_other_directory),
        cmocka_unit_test(the_replica_that_an_operator_moves_is_the_one_that_leaves),
        cmocka_unit_test(an_unreadable_replica_is_not_given_up_for_one_on_another_drained_disk),
        cmocka_unit_test(a_move_keeps_the_racks_and_the_hosts),
        cmocka_unit_test(advice_that_does_not_fit_becomes_a_note),
        cmocka_unit_test(a_repair_is_told_in_sentences),
        cmocka_unit_test(a_loss_is_remembered_through_many_restarts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
