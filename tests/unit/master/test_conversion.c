/* Tests the stages of a volume's conversion, the condition that the planner then acts on, and the finding. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "master/health/cluster_findings.h"
#include "master/repair/choice.h"
#include "master/repair/conversion.h"
#include "master/repair/unmanaged_repair.h"
#include "needle/check.h"

#define SERVERS 8u
#define SSD     1u

static const struct disk_types types = {.names = {"", "ssd"}, .last = SSD};

static struct replica_placement placement_of(const char *text)
{
    struct replica_placement rp;

    assert_int_equal(replica_placement_parse(bytes_str(text), &rp), 0);
    return rp;
}

/* A field that is NULL is not set. */
static const struct collection_policy *policy_of(const char *replication, const char *disk)
{
    static struct collection_policy p;

    p = (struct collection_policy){.fields = POLICY_QUOTA | (replication != NULL ? POLICY_REPLICATION : 0)};
    p.fields |= disk != NULL ? POLICY_DISK : 0;
    p.replication = placement_of(replication != NULL ? replication : "000");
    snprintf(p.disk, sizeof p.disk, "%s", disk != NULL ? disk : "");
    return &p;
}

/* One letter per member: in sync on Hdd or Ssd, or on hdd and Backfilling, Drained, Gone, or with the Old replication 003.  Blanks
 * separate the racks. */
static const struct condition *volume_of(const char *replication, const char *letters)
{
    static const struct replica_report report;
    static struct data_node nodes[SERVERS];
    static struct repair_node repair_nodes[SERVERS];
    static struct replica replicas[SERVERS];
    static struct condition v;
    struct replica_placement rp = placement_of(replication);
    uint32_t rack = 0;

    v.set_view = (struct set_view){.replication = replica_placement_to_byte(rp), .wanted = replica_placement_copies(rp)};
    v.set_view.set.replication = v.set_view.replication;
    for (const char *c = letters; *c != '\0'; c++) {
        enum replica_role role = *c == 'B' ? ROLE_BACKFILLING : ROLE_FULL;
        uint32_t i = v.set_view.count;

        rack += *c == ' ';
        if (*c == ' ')
            continue;
        nodes[i] = (struct data_node){.up = true, .keeps_sets = true, .repair_node = &repair_nodes[i]};
        repair_nodes[i] = (struct repair_node){.node = &nodes[i]};
        snprintf(nodes[i].rack, sizeof nodes[i].rack, "r%u", rack);
        replicas[i] = (struct replica){.placement = *c == 'O' ? placement_of("003") : rp, .disk_type = *c == 'S' ? SSD : 0};
        v.set_view.replicas[v.set_view.count++] = (struct replica_view){
            .role = role, .node = &nodes[i], .replica = &replicas[i], .report = &report, .heard = *c != 'G', .draining = *c == 'D'};
        set_record_put(&v.set_view.set, i + 1, role);
    }
    condition_judge(&v);
    return &v;
}

static void the_replication_changes_only_when_its_replicas_are_in_sync(void **)
{
    static const struct {
        const char *replication, *members, *wanted, *disk;
        enum converting stage;
    } cases[] = {
        {"000", "H", NULL, NULL, CONVERTING_NOTHING},      {"000", "H", "000", "", CONVERTING_NOTHING},
        {"000", "H", "002", NULL, CONVERTING_PLACEMENT},   {"000", "HHB", "002", NULL, CONVERTING_PLACEMENT},
        {"000", "HHG", "002", NULL, CONVERTING_PLACEMENT}, {"000", "HHD", "002", NULL, CONVERTING_PLACEMENT},
        {"000", "HH H", "002", NULL, CONVERTING_PLACEMENT}, {"000", "HHH", "002", NULL, CONVERTING_SETTING},
        {"002", "HHH", "000", NULL, CONVERTING_SETTING},   {"002", "HHG", "001", NULL, CONVERTING_SETTING},
        {"002", "HGG", "001", NULL, CONVERTING_PLACEMENT}, {"000", "HHH", "000", NULL, CONVERTING_NOTHING},
        {"001", "HH", "010", NULL, CONVERTING_PLACEMENT},  {"001", "HH B", "010", NULL, CONVERTING_PLACEMENT},
        {"001", "HH H", "010", NULL, CONVERTING_SETTING},  {"001", "HO", "001", NULL, CONVERTING_SETTING},
        {"001", "HO", NULL, "", CONVERTING_NOTHING},       {"001", "HS", NULL, "ssd", CONVERTING_DISK_TYPE},
        {"001", "HS", "001", "", CONVERTING_DISK_TYPE},    {"001", "SSB", NULL, "ssd", CONVERTING_NOTHING},
        {"001", "SS", NULL, "nvme", CONVERTING_DISK_TYPE}, {"001", "HH", "002", "ssd", CONVERTING_PLACEMENT},
    };

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct condition *v = volume_of(cases[i].replication, cases[i].members);

        if (conversion_stage(policy_of(cases[i].wanted, cases[i].disk), &types, v) != cases[i].stage)
            fail_msg("case %zu: %s '%s'", i, cases[i].replication, cases[i].members);
        assert_int_equal(conversion_stage(NULL, &types, v), CONVERTING_NOTHING);
    }
}

static void a_volume_is_not_misplaced_while_the_log_has_its_old_replication(void **)
{
    static struct condition v;

    v = *volume_of("001", "HH");
    v.set_view.set.replication = 0;
    condition_judge(&v);
    assert_int_equal(v.traits, 0);
    assert_int_equal(conversion_stage(policy_of("001", NULL), &types, &v), CONVERTING_SETTING);
}

/* VolumeCopy is safe only for a volume that rejects writes. */
static void a_conversion_never_uses_volume_copy(void **)
{
    static struct condition v, aim;

    v = *volume_of("000", "H");
    v.set_view.set.flags = SET_IS_UNMANAGED;
    condition_judge(&v);
    conversion_aim(policy_of("001", "ssd"), &types, &v, &aim);
    assert_int_equal(v.traits, 0);
    assert_int_equal(aim.traits, TRAIT(UNDER_REPLICATED));
    assert_int_equal(condition_disk_type(&aim), SSD);
    assert_false(unmanaged_accepts_copy(NULL, &aim));
    aim.converting = CONVERTING_NOTHING;
    assert_true(unmanaged_accepts_copy(NULL, &aim));
}

static void the_replicas_on_the_wrong_disk_type_are_those_that_leave(void **)
{
    static const char *const orders[] = {"HSS", "SHS", "SSH", "HSHS"};
    static struct condition aim;

    for (size_t i = 0; i < ARRAY_LEN(orders); i++) {
        struct placement stay;

        conversion_aim(policy_of(NULL, "ssd"), &types, volume_of("001", orders[i]), &aim);
        stay = choice_keep(&(struct choice){.volume = &aim, .work_item = &(struct work_item){0}});
        FOREACH_REPLICA (c, &aim.set_view)
            assert_int_equal(placement_has(stay.nodes, stay.count, c->node), c->replica->disk_type == SSD);
    }
}

static void a_conversion_that_waits_keeps_its_new_replica(void **)
{
    static const char *const orders[] = {"SHH", "HSH", "HHS"};
    static struct condition aim, marked;

    for (size_t i = 0; i < ARRAY_LEN(orders); i++) {
        const struct condition *v = volume_of("001", orders[i]);

        conversion_aim(policy_of(NULL, "ssd"), &types, v, &aim);
        conversion_mark_leaving(v, &aim, &marked);
        struct placement stay = choice_keep_after_move(&(struct choice){.volume = &marked, .work_item = &(struct work_item){0}});

        assert_true(stay.count == 2 && placement_has(stay.nodes, stay.count, v->set_view.replicas[i].node));
    }
}

static void a_conversion_is_a_note_unless_it_cannot_add_replicas(void **)
{
    static struct repair_stats stats = {
        .volumes = 9,
        .with = {[TRAIT_CONVERTING] = 9, [TRAIT_BACKFILLING] = 2},
        .conversions = {.collections = 2, .left = {.first = {"Nine are left."}, .count = 1}},
    };
    static const struct file_count files;
    static struct findings all;

    findings_clear(&all, 1);
    check_replicas(&(struct cluster_check){NULL, &stats, &files, 1, &all, false});
    assert_int_equal(all.count, 1);
    assert_int_equal(all.verdict, SEVERITY_FINE);
    assert_string_equal(all.list->what, "Nine are left. 1 more collection is being converted.");
    assert_false(repair_stats_settled(&stats) || repair_stats_needs_operator(&stats));
    stats.conversions.at_risk = stats.conversions.needs_operator = true;
    check_replicas(&(struct cluster_check){NULL, &stats, &files, 1, &all, false});
    assert_int_equal(all.of_kind[FINDING_CONVERSION], 1);
    assert_true(repair_stats_needs_operator(&stats));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_replication_changes_only_when_its_replicas_are_in_sync),
        cmocka_unit_test(a_volume_is_not_misplaced_while_the_log_has_its_old_replication),
        cmocka_unit_test(a_conversion_never_uses_volume_copy),
        cmocka_unit_test(the_replicas_on_the_wrong_disk_type_are_those_that_leave),
        cmocka_unit_test(a_conversion_that_waits_keeps_its_new_replica),
        cmocka_unit_test(a_conversion_is_a_note_unless_it_cannot_add_replicas),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
