/* Tests when a full disk or an expired certificate is given as the cause of under-replicated volumes. */
#include "master/health/causes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/health/monitor.h"
#include "net/health/events.h"

#define NOW_S      10000u
#define LONG_AGO_S 1000u
#define SERVER     "b:1"

static struct topology topology;
static struct monitor monitor = {.topology = &topology};
static struct findings all;

static int set_up(void **)
{
    return topology_init(&topology, 1 << 20);
}

static int tear_down(void **)
{
    topology_release(&topology);
    return 0;
}

static void add(enum finding_kind kind, const char *server, uint64_t since_s, const char *advice)
{
    struct finding f = finding_of(kind, SEVERITY_AT_RISK, server);

    f.since_s = since_s;
    f.faults = kind == FINDING_CERTIFICATE ? FAULT_EXPIRED : 0;
    finding_say(f.what, "%s", finding_kind_name(kind));
    if (advice != NULL)
        finding_say(f.advice, "%s", advice);
    findings_add(&all, &f);
}

static void begin_with(enum finding_kind cause)
{
    findings_clear(&all, NOW_S);
    all.capacity.total_bytes = 1 << 20; /* which other programs have filled, so that no tenant is looked up */
    add(cause, SERVER, NOW_S, NULL);
    add(FINDING_UNDER_REPLICATED, "", NOW_S, NULL);
}

static bool has_a_cause(void)
{
    causes_claim_findings(&(struct cluster_check){.monitor = &monitor, .now_s = NOW_S, .out = &all});
    findings_group(&all);
    return findings_cause_of(&all, findings_find(&all, FINDING_UNDER_REPLICATED, "")) != NULL;
}

static void only_the_replicas_that_it_has_left_stale_count(void **)
{
    const enum finding_kind causes[] = {FINDING_DISK_FULL, FINDING_CERTIFICATE};

    for (size_t i = 0; i < sizeof causes / sizeof causes[0]; i++) {
        begin_with(causes[i]);
        add(FINDING_STALE, "a:1", NOW_S, NULL);
        assert_false(has_a_cause());
        begin_with(causes[i]);
        add(FINDING_STALE, SERVER, LONG_AGO_S, NULL);
        assert_false(has_a_cause());
        begin_with(causes[i]);
        add(FINDING_STALE, SERVER, NOW_S, NULL);
        assert_true(has_a_cause());
    }
}

static void a_certificate_does_not_explain_writes_that_a_disk_has_lost(void **)
{
    begin_with(FINDING_CERTIFICATE);
    add(FINDING_STALE, SERVER, NOW_S, "Check the disk.");
    assert_false(has_a_cause());
    add(FINDING_STALE, SERVER, NOW_S, NULL);
    assert_true(has_a_cause());
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_replicas_that_it_has_left_stale_count),
        cmocka_unit_test(a_certificate_does_not_explain_writes_that_a_disk_has_lost),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
