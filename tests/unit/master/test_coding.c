/* Tests the pure parts of the coding planner: codes, spreads, estimates of space, fault tolerance and sentences. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "master/coding/coded_volume.h"
#include "master/coding/space.h"
#include "needle/check.h"
#include "net/sys/rand.h"

#define SERVERS 7u
#define RACKS   4u
#define WORLDS  2000u

static struct data_node servers[SERVERS];
static struct data_node *nodes[SERVERS];
static unsigned rack_of[SERVERS];

static void place_servers_at_random(void)
{
    for (unsigned i = 0; i < SERVERS; i++) {
        nodes[i] = &servers[i];
        rack_of[i] = rand_below(RACKS);
        snprintf(servers[i].rack, sizeof servers[i].rack, "r%u", rack_of[i]);
        snprintf(servers[i].addr.host, sizeof servers[i].addr.host, "h%u.%u", rack_of[i], rand_below(2));
    }
}

static unsigned racks_of(unsigned server_bits)
{
    unsigned racks = 0;

    for (unsigned i = 0; i < SERVERS; i++)
        racks |= (server_bits >> i & 1) << rack_of[i];
    return racks;
}

static struct code_policy code_of(const char *text)
{
    struct code_policy code;

    assert_true(code_policy_parse(bytes_str(text), &code));
    return code;
}

static void a_code_survives_what_it_promises(void **)
{
    for (unsigned k = 0; k <= CODE_POLICY_SHARDS_MAX; k++) {
        for (unsigned m = 0; m <= CODE_POLICY_SHARDS_MAX; m++) {
            struct code_policy code;
            char text[16];

            snprintf(text, sizeof text, "%u+%u", k, m);
            assert_int_equal(code_policy_parse(bytes_str(text), &code), k >= 2 && m >= 1 && k + m <= 24);
            for (unsigned survive = 1; k >= 2 && k + m <= 24 && survive <= m; survive++) {
                code.survive = (uint8_t)survive;
                assert_true(code_policy_is_valid(&code));
                assert_true(survive * code_policy_shards_per_domain(&code) <= m);
                assert_true(code_policy_domains(&code) * code_policy_shards_per_domain(&code) >= k + m);
                assert_true(code_policy_replicas(&code) > survive && code_policy_replicas(&code) >= (m > 1 ? 3 : 2));
            }
        }
    }
}

static int round_trip(struct policy_change *change)
{
    struct codec out = {0};
    struct policy_change copy = *change;

    policy_change_code(&out, &copy);

    struct codec in = codec_reader(bytes_of(out.out, out.n));

    *change = (struct policy_change){0};
    policy_change_code(&in, change);
    codec_release(&out);
    return in.rc;
}

static void only_a_policy_with_a_code_needs_the_new_field(void **)
{
    struct collection_policy p = {.fields = POLICY_QUOTA, .quota_bytes = 1, .collection = "c"};
    struct policy_change change = policy_as_change(&p);

    assert_int_equal(change.replaces, 31);
    p.fields |= POLICY_CODE;
    p.code = (struct code_policy){10, 4, 2, DOMAIN_RACK, 77};
    change = policy_as_change(&p);
    assert_int_equal(round_trip(&change), 0);
    assert_true(code_policy_equal(&change.to.code, &p.code));
    change.to.code.survive = 0;
    assert_int_not_equal(round_trip(&change), 0);
}

/* A subset is a part of a spread if the positions that it leaves can still make up for the missing racks. */
static void a_spread_is_as_large_as_any_subset(void **)
{
    for (unsigned world = 0; world < WORLDS; world++) {
        struct spread spread = {.count = (uint8_t)(1 + rand_below(5)), .domain = DOMAIN_RACK};
        unsigned offered = 1 + rand_below(SERVERS), most = 0, chosen = 0;

        spread.domains = (uint8_t)(1 + rand_below(spread.count));
        place_servers_at_random();
        for (unsigned bits = 0; bits < 1u << offered; bits++) {
            unsigned size = (unsigned)__builtin_popcount(bits), racks = (unsigned)__builtin_popcount(racks_of(bits));

            if (size <= spread.count && racks + spread.count - size >= spread.domains && size > most)
                most = size;
        }
        struct placement p = placement_best_spread(spread, nodes, offered, 0);

        for (uint32_t i = 0; i < p.count; i++)
            chosen |= 1u << (p.nodes[i] - servers);
        assert_int_equal(p.count, most);
        assert_int_equal(__builtin_popcount(chosen), most);
        assert_true((unsigned)__builtin_popcount(racks_of(chosen)) + spread.count - most >= spread.domains);
    }
}

static void the_spare_domains_hold_for_every_choice_of_racks(void **)
{
    static const struct replica_report report = {.uses = {1}};
    static const struct replica replica;
    static struct coded_volume v;
    struct code_policy code = {3, 4, 1, DOMAIN_RACK, 0};
    struct shard_set_view *s = &v.sets[0];

    v.code = &code;
    *s = (struct shard_set_view){
        .record = {.id = 1, .data_shards = code.k, .parity_shards = code.m}, .state = SHARD_SET_OLD, .count = SERVERS};
    v.current = &v.sets[1];
    v.set_count = 2;
    for (unsigned world = 0; world < WORLDS; world++) {
        unsigned replicas = rand_below(1u << SERVERS);
        int fatal = RACKS;

        place_servers_at_random();
        s->usable = rand_below(1u << SERVERS) | rand_below(1u << SERVERS);
        v.replicas.set_view.count = 0;
        for (unsigned i = 0; i < SERVERS; i++) {
            s->holders[i] = (struct holder_view){.shard = i, .role = HOLDER_ADMITTED, .node = nodes[i]};
            if ((replicas >> i & 1) != 0)
                v.replicas.set_view.replicas[v.replicas.set_view.count++] =
                    (struct replica_view){.node = nodes[i], .replica = &replica, .report = &report, .heard = true};
        }
        for (unsigned lost = 0; lost < 1u << RACKS; lost++) {
            unsigned left = 0;

            for (unsigned i = 0; i < SERVERS; i++)
                left |= (~lost >> rack_of[i] & 1) << i;
            if ((__builtin_popcount(left & s->usable) < code.k || (left & replicas) == 0) && __builtin_popcount(lost) < fatal)
                fatal = __builtin_popcount(lost);
        }
        assert_int_equal(coded_volume_spare_domains(&v, s), fatal - 1);
        v.sets[1] = *s; /* a complete successor does not help until the replicas have converted to it */
        v.sets[1].state = SHARD_SET_CURRENT;
        v.sets[1].usable = (1u << SERVERS) - 1;
        assert_int_equal(coded_volume_count(&v).spare_domains, fatal - 1);
    }
}

static void the_space_is_that_of_the_manual(void **)
{
    static const struct {
        const char *code;
        unsigned percent;
    } cases[] = {{"2+1", 156}, {"4+2", 157}, {"10+4", 151}};
    const struct volume_content small_files = {4160 * 1000000ull, 1000000}, tiny_files = {200 * 1000000ull, 1000000};
    const struct replica absurd = {.size_bytes = UINT64_MAX, .file_count = UINT64_MAX >> 16};

    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct code_policy code = code_of(cases[i].code);

        assert_int_equal((space_coded_bytes(small_files, &code, 2) * 200 / small_files.bytes + 1) / 2, cases[i].percent);
        assert_true(space_saved_share(small_files, &code, 1) > 0.2);
        assert_true(space_saved_share(tiny_files, &code, 3) < 0);
        assert_true(space_saved_share((struct volume_content){0}, &code, 3) < 0);
        assert_true(space_coded_bytes(space_content(&absurd), &code, 28) > space_content(&absurd).bytes);
    }
}

static void garbage_without_a_stub_is_seen_and_padding_is_not(void **)
{
    struct replica r = {.size_bytes = 100000, .file_count = 10};
    struct code_policy code = code_of("10+4");

    assert_true(space_garbage_share(&r, code.k, space_shard_bytes(space_content(&r), &code)) == 0);
    r.size_bytes = 50u << 20;
    assert_true(space_garbage_share(&r, code.k, 10u << 20) > 0.45);
    r.coded_kib = 1;
    assert_true(space_garbage_share(&r, code.k, space_shard_bytes(space_content(&r), &code)) == 0);
    r.coded_kib = 25u << 10; /* half was overwritten before the conversion */
    assert_true(space_garbage_share(&r, code.k, 5u << 20) > 0.45);
    r.deleted_bytes = 20u << 20;
    assert_true(space_garbage_share(&r, code.k, 1u << 20) > 0.39);
}

static void only_long_records_in_a_replica_count_as_unencoded(void **)
{
    struct replica r = {.size_bytes = 100u << 20, .file_count = 1000, .coded_kib = 80u << 10};

    assert_true(space_unencoded_share(&r) > 0.79);
    assert_in_range(space_decode_bytes(&r), 20u << 20, 21u << 20);
    r.file_count = (80u << 20) / 256; /* they could all be short, and every encode would leave them where they are */
    assert_true(space_unencoded_share(&r) == 0);
}

static void keep_sentence(void *text, const char *sentence)
{
    snprintf(text, SENTENCE_MAX, "%s", sentence);
}

static void the_summary_names_the_worst_volume(void **)
{
    struct coding_counts sum = {0}, one = {.volumes = 1, .k = 4, .m = 2, .spare_domains = 2, .saved_bytes = 1 << 20};
    char text[SENTENCE_MAX] = "";
    struct reporter s = {0, keep_sentence, text};

    coding_counts_add(&sum, &(struct coding_counts){.waiting = 1});
    coding_counts_say_summary(&sum, &s);
    assert_string_equal(text, "");
    coding_counts_add(&sum, &one);
    coding_counts_add(&sum, &one);
    coding_counts_say_summary(&sum, &s);
    assert_string_equal(text, "2 volumes are coded 4+2, which saves 2.0 MiB; two more hosts may fail.");
    coding_counts_add(&sum, &(struct coding_counts){.volumes = 1, .k = 2, .m = 1, .domain = DOMAIN_RACK});
    coding_counts_add(&sum, &one);
    coding_counts_say_summary(&sum, &s);
    assert_string_equal(text, "4 volumes are coded, which saves 3.0 MiB; no more racks may fail.");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_code_survives_what_it_promises),   cmocka_unit_test(only_a_policy_with_a_code_needs_the_new_field),
        cmocka_unit_test(a_spread_is_as_large_as_any_subset), cmocka_unit_test(the_spare_domains_hold_for_every_choice_of_racks),
        cmocka_unit_test(the_space_is_that_of_the_manual),    cmocka_unit_test(garbage_without_a_stub_is_seen_and_padding_is_not),
        cmocka_unit_test(only_long_records_in_a_replica_count_as_unencoded),
        cmocka_unit_test(the_summary_names_the_worst_volume),
    };

    rand_seed_for_tests(17);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
