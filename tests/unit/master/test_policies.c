/* Policies in the replicated state and in files, and the estimate of a quota's usage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "master/policy/quota.h"
#include "master/policy/settings.h"
#include "master/raft/fsm.h"
#include "master/raft/policy_file.h"
#include "needle/crc.h"
#include "needle/err.h"

static struct fsm a;

/* Applies the change through its encoding. */
#define CHANGE(replaces, ...) change((struct policy_change){(replaces), {__VA_ARGS__}})

/* "photos" with replication 012, disk type ssd, a ttl of 3 days, a quota of 1 TiB and a usage of 5 bytes. */
#define STORED_CHANGE "\0\6photos" "\0\0\0\37" "\0\0\0\37" "\14" "\0\3ssd" "\3\3" "\0\0\1\0\0\0\0\0" "\0\0\0\0\0\0\0\5"
#define STORED_ENTRY  "\0\20\0\1\0\0\0\50" STORED_CHANGE

static void change(struct policy_change c)
{
    struct codec bytes = {0};

    entry_encode(&(struct entry){ENTRY_POLICY, .policy_change = c}, &bytes);
    assert_int_equal(fsm_apply_bytes(&a, codec_written(&bytes)), 0);
    codec_release(&bytes);
}

static int enable(void **)
{
    return fsm_apply(&a, &(struct entry){ENTRY_FEATURE, .feature_version = FEATURE_POLICIES});
}

static int teardown(void **)
{
    fsm_release(&a);
    return 0;
}

static void assert_is_stored_policy(const struct collection_policy *p)
{
    assert_non_null(p);
    assert_true(p->fields == (POLICY_FIELDS & ~(POLICY_CODE | POLICY_COLD)) && replica_placement_to_byte(p->replication) == 12 &&
                strcmp(p->disk, "ssd") == 0);
    assert_true(ttl_minutes(p->ttl) == 3 * 1440 && p->quota_bytes == 1ull << 40 && p->usage_bytes == 5);
}

static void policies_need_their_feature_version(void **state)
{
    assert_int_equal(fsm_apply_bytes(&a, BYTES_LIT(STORED_ENTRY)), 0);
    assert_int_equal(a.policies.count, 0);
    enable(state);
    a.brief = true;
    assert_int_equal(fsm_apply_bytes(&a, BYTES_LIT(STORED_ENTRY)), 0);
    assert_int_equal(a.policies.count, 0);
}

static void the_stored_bytes_stay_readable(void **)
{
    char file[] = "DFSPOLCY\0\0\0\1" STORED_CHANGE "CRC!", entry[] = STORED_ENTRY;
    size_t n = sizeof file - 1;
    struct fsm from_file = {0};

    assert_int_equal(fsm_apply_bytes(&a, BYTES_LIT(STORED_ENTRY)), 0);
    assert_is_stored_policy(fsm_policies_find(&a.policies, fsm_collection_hash("photos")));
    assert_int_equal(policy_file_decode(bytes_of(file, n), &from_file), DFS_ECORRUPT);
    be32_put((uint8_t *)file + n - 4, crc32c(0, file, n - 4));
    assert_int_equal(policy_file_decode(bytes_of(file, n), &from_file), 0);
    assert_is_stored_policy(fsm_policies_find(&from_file.policies, fsm_collection_hash("photos")));
    fsm_release(&from_file);
    entry[18] |= 1; /* a later field */
    assert_int_equal(fsm_apply_bytes(&a, bytes_of(entry, sizeof entry - 1)), DFS_EVERSION);
}

static void a_change_touches_only_its_fields(void **)
{
    uint32_t empty = fsm_digest(&a);

    CHANGE(POLICY_USAGE, .fields = POLICY_USAGE, .usage_bytes = 7);
    assert_int_equal(a.policies.count, 0);
    CHANGE(POLICY_QUOTA, .fields = POLICY_QUOTA, .quota_bytes = 9);
    CHANGE(POLICY_REPLICATION | POLICY_TTL, .fields = POLICY_REPLICATION);
    CHANGE(POLICY_USAGE, .fields = POLICY_USAGE, .usage_bytes = 7);
    const struct collection_policy *p = fsm_policies_find(&a.policies, fsm_collection_hash(""));

    assert_true(p->fields == (POLICY_QUOTA | POLICY_REPLICATION | POLICY_USAGE) && p->quota_bytes == 9 && p->usage_bytes == 7);
    assert_int_not_equal(fsm_digest(&a), empty);
    CHANGE(POLICY_QUOTA, .fields = 0);
    assert_true(p->fields == POLICY_REPLICATION && p->usage_bytes == 0);
    CHANGE(POLICY_REPLICATION, .fields = 0);
    assert_true(a.policies.count == 0 && fsm_digest(&a) == empty);
}

static void their_number_is_limited_and_a_snapshot_has_all(void **)
{
    struct policy_change c = {POLICY_QUOTA, {.fields = POLICY_QUOTA, .quota_bytes = 1}};
    struct codec bytes = {0};
    struct fsm copy = {0};

    for (uint32_t i = 0; i <= FSM_POLICIES_MAX; i++) {
        snprintf(c.to.collection, sizeof c.to.collection, "c%u", i);
        change(c);
    }
    assert_null(fsm_policies_find(&a.policies, fsm_collection_hash(c.to.collection)));
    CHANGE(POLICY_QUOTA, .fields = POLICY_QUOTA, .quota_bytes = 2, .collection = "c0");
    fsm_encode(&a, &bytes);
    assert_int_equal(fsm_apply_bytes(&copy, codec_written(&bytes)), 0);
    assert_true(copy.policies.count == FSM_POLICIES_MAX && fsm_digest(&copy) == fsm_digest(&a));
    assert_int_equal(fsm_policies_find(&copy.policies, fsm_collection_hash("c0"))->quota_bytes, 2);
    codec_release(&bytes);
    fsm_release(&a);
    a = copy;
    CHANGE(POLICY_QUOTA, .fields = 0, .collection = "c0");
    change(c);
    assert_non_null(fsm_policies_find(&a.policies, fsm_collection_hash(c.to.collection)));
}

static void offline_volumes_count_against_a_quota(void **)
{
    static const struct {
        uint64_t now_s, online_bytes;
        uint32_t online_volumes, volumes, servers_up;
        uint64_t usage;
    } steps[] = {
        {10, 60, 1, 2, 1, 100},  /* a new leader has never seen one volume, and starts from the log */
        {11, 70, 1, 2, 1, 110},  /* writes add to that */
        {12, 70, 2, 2, 1, 110},  /* a new volume is not in the log yet */
        {13, 70, 2, 3, 1, 110},
        {30, 50, 2, 3, 1, 90},   /* deletes are subtracted */
        {31, 50, 3, 3, 2, 90},   /* the server returns, at first without sizes */
        {32, 85, 3, 3, 2, 90},
        {40, 85, 3, 3, 2, 85},
        {41, 35, 1, 3, 1, 85},   /* the other server goes down */
        {99, 35, 1, 3, 1, 85},
        {100, 0, 0, 0, 1, 0},    /* the collection is removed */
        {101, 20, 1, 1, 1, 20},
        {102, 0, 0, 1, 1, 0},    /* a volume has expired, and its set is still in the log */
    };
    struct quota_state q = {0};

    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        struct quota_sample s = {steps[i].now_s * 1000, steps[i].online_bytes, steps[i].online_volumes, steps[i].volumes,
                                 steps[i].servers_up, false, 6000};

        assert_int_equal(quota_estimate(&q, &s, 100), steps[i].usage);
    }
}

/* The names and texts are those that programs and other releases rely on. */
static void each_setting_keeps_its_texts(void **)
{
    static const struct {
        const char *parameter, *value, *json, *shown;
    } cases[] = {
        {"replication", "12", "{\"Replication\":\"012\"}", "012"},
        {"disk", "SSD", "{\"Disk\":\"ssd\"}", "ssd"},
        {"coldDisk", "tape", "{\"ColdDisk\":\"tape\"}", "tape"},
        {"coldAfter", "259200", "{\"ColdAfterSeconds\":259200}", "3 days"},
        {"ttl", "3d", "{\"Ttl\":\"3d\"}", "3d"},
        {"quota", "5000000000", "{\"QuotaBytes\":5000000000}", "4.6 GiB"},
    };
    const struct policy_setting *s = policy_settings;

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++, s++) {
        struct collection_policy p = {0}, back = {0};
        json_t *object = json_loads(cases[i].json, 0, NULL);
        struct bytes text;
        struct jsonw w;

        assert_string_equal(s->parameter, cases[i].parameter);
        assert_true(field_parse(&s->field, bytes_str(cases[i].value), &p));
        assert_string_equal(policy_setting_phrase(s, &p).text, cases[i].shown);
        jsonw_init(&w, false);
        jsonw_object(&w);
        field_put(&w, &s->field, &p);
        jsonw_object_end(&w);
        assert_int_equal(jsonw_done(&w, &text), 0);
        assert_true(bytes_eq(text, bytes_str(cases[i].json)));
        assert_int_equal(policy_differences(&p, &back), s->bit);
        assert_true(field_get(json_object_get(object, s->field.name), &s->field, &back));
        assert_int_equal(policy_differences(&p, &back), 0);
        assert_false(field_get(json_true(), &s->field, &back));
        json_decref(object);
        jsonw_release(&w);
    }
    assert_int_equal(s->bit, 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, enable, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(policies_need_their_feature_version, teardown),
        TEST(the_stored_bytes_stay_readable),
        TEST(a_change_touches_only_its_fields),
        TEST(their_number_is_limited_and_a_snapshot_has_all),
        TEST(offline_volumes_count_against_a_quota),
        TEST(each_setting_keeps_its_texts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
