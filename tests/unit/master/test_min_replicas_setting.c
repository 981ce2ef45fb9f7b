/* The rule that derives the cluster's -minReplicas from the options of its masters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/sets/min_replicas_setting.h"
#include "needle/check.h"

static void the_value_needs_more_than_half_of_the_masters(void **)
{
    /* A letter is a master: '-' auto, 'a' all, 'm' majority, 'o' one.  A capital letter is a master that is down. */
    static const struct {
        const char *masters;
        bool is_new;
        enum min_replicas now, wanted;
        int dissenter;
    } rows[] = {
        {"---", false, MIN_REPLICAS_ALL, MIN_REPLICAS_ALL, -1},
        {"---", true, MIN_REPLICAS_ALL, MIN_REPLICAS_MAJORITY, -1},
        {"---", false, MIN_REPLICAS_ONE, MIN_REPLICAS_ONE, -1},
        {"m", false, MIN_REPLICAS_ALL, MIN_REPLICAS_MAJORITY, -1},
        {"-m-", false, MIN_REPLICAS_ALL, MIN_REPLICAS_ALL, 1},
        {"-m-", true, MIN_REPLICAS_ALL, MIN_REPLICAS_MAJORITY, -1},
        {"--a", true, MIN_REPLICAS_ALL, MIN_REPLICAS_ALL, -1},
        {"--A", true, MIN_REPLICAS_ALL, MIN_REPLICAS_ALL, -1},
        {"o--", true, MIN_REPLICAS_ALL, MIN_REPLICAS_ALL, 0},
        {"mmo", false, MIN_REPLICAS_ALL, MIN_REPLICAS_MAJORITY, 2},
        {"aaM", false, MIN_REPLICAS_MAJORITY, MIN_REPLICAS_ALL, -1},
        {"oOm", false, MIN_REPLICAS_MAJORITY, MIN_REPLICAS_MAJORITY, 0},
        {"ooaa", false, MIN_REPLICAS_ALL, MIN_REPLICAS_ALL, 0},
        {"oo-", true, MIN_REPLICAS_ALL, MIN_REPLICAS_ONE, -1},
    };
    static const char letters[] = "-amo-AMO";
    static struct raft_view view;

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct fsm fsm = {.is_new = rows[i].is_new, .min_replicas = rows[i].now};
        struct min_replicas_decision d;

        view.member_count = (uint32_t)strlen(rows[i].masters);
        for (uint32_t k = 0; k < view.member_count; k++) {
            ptrdiff_t at = strchr(letters, rows[i].masters[k]) - letters;

            view.members[k] = (struct raft_member){.up = at < 4, .min_replicas = (uint8_t)(at % 4)};
        }
        d = min_replicas_decide(&view, &fsm);
        assert_int_equal(d.wanted, rows[i].wanted);
        assert_ptr_equal(d.dissenter, rows[i].dissenter >= 0 ? &view.members[rows[i].dissenter] : NULL);
    }
}

static void a_majority_is_more_than_half_of_the_replicas(void **)
{
    static const uint32_t majority[] = {0, 1, 2, 2, 3, 3};

    for (uint32_t replicas = 1; replicas < ARRAY_LEN(majority); replicas++) {
        assert_int_equal(min_replicas_required(MIN_REPLICAS_ALL, replicas), replicas);
        assert_int_equal(min_replicas_required(MIN_REPLICAS_MAJORITY, replicas), majority[replicas]);
        assert_int_equal(min_replicas_required(MIN_REPLICAS_ONE, replicas), 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_value_needs_more_than_half_of_the_masters),
        cmocka_unit_test(a_majority_is_more_than_half_of_the_replicas),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
