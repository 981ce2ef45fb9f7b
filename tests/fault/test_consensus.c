/* Runs a whole Raft cluster on the linked Raft library in one thread, with a simulated network, disks and clock.
 * After every step it checks that a term has at most one leader, that an index and a term identify one entry, and that all
 * masters apply the same entry at an index. Each scripted case is an order of events that the library alone gets wrong, or that
 * the Raft paper describes. The other cases are drawn from a printed seed (DFS_TEST_SEED, DFS_CRASH_RUNS). */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "master/raft/consensus.h"
#include "master/raft/raft_wire.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/rand.h"
#include "tests/support/raftlog_bytes.h"

enum { A, B, C, D, E, MASTERS };
#define ALL ((1u << MASTERS) - 1)
#define BIT(i) (1u << (i))
#define ID(i) ((uint64_t)(i) + 1)
#define TIMEOUT_MS 500u
#define TICK_MS 50u
#define INDEXES_MAX 8192u
#define NO_SNAPSHOTS INDEXES_MAX

struct master {
    struct raftlog raftlog;
    struct consensus c;
    struct codec file, write;
    bool whole, disk_stands;
    struct codec to[MASTERS]; /* messages on their way, in order */
};

static struct {
    struct master m[MASTERS];
    uint32_t snapshot_entries, commands;
    uint64_t now_ms;
    uint64_t leader_of[INDEXES_MAX], entry_at[INDEXES_MAX], state_at[INDEXES_MAX];
} sim;

static struct consensus *at(int i)
{
    consensus_set_time(&sim.m[i].c, sim.now_ms);
    return &sim.m[i].c;
}

static uint64_t last(int i)
{
    return raftlog_last(&sim.m[i].raftlog);
}

/* ---- what must hold ---- */

static void same_as_before(uint64_t *table, uint64_t index, uint64_t value)
{
    assert_true(index < INDEXES_MAX);
    if (table[index] == 0)
        table[index] = value;
    assert_int_equal(table[index], value);
}

static void check(int i)
{
    const struct raftlog *j = &sim.m[i].raftlog;
    const struct consensus *c = at(i);

    assert_int_equal(c->rc, 0);
    if (consensus_leader(c) == ID(i))
        same_as_before(sim.leader_of, j->term, ID(i));
    same_as_before(sim.state_at, c->applied, fsm_digest(&c->state));
    for (uint64_t index = j->before + 1; index <= last(i); index++) {
        const struct raftlog_entry *e = raftlog_get(j, index);

        if (index <= c->applied)
            same_as_before(sim.entry_at, index, e->term << 32 | crc32c(0, e->data.p, e->data.n));
        for (int k = 0; k < MASTERS; k++)
            if (index > sim.m[k].raftlog.before && index <= last(k) && raftlog_get(&sim.m[k].raftlog, index)->term == e->term)
                assert_true(bytes_eq(raftlog_get(&sim.m[k].raftlog, index)->data, e->data));
    }
    if (c->raft.snapshot.installing)
        return;
    assert_int_equal(c->raft.configuration.n, c->member_list.count);
    for (uint32_t k = 0; k < c->member_list.count; k++)
        assert_int_equal(c->raft.configuration.servers[k].role == RAFT_VOTER, c->member_list.members[k].role == MEMBER_VOTER);
    assert_int_equal(c->raft.configuration_uncommitted_index, c->members_index > c->applied ? c->members_index : 0);
}

/* ---- steps ---- */

static void on_send(void *arg, uint64_t to, struct bytes message)
{
    struct master *m = arg;

    codec_bytes(&m->to[to - 1], &message);
}

static void on_applied(void *, struct bytes, bool)
{
}

/* Begins a write, or ends the one under way.  False: there is nothing to do. */
static bool move_disk(int i, bool works)
{
    struct master *m = &sim.m[i];

    if (m->disk_stands || last(i) == 0 || (m->write.n == 0 && !raftlog_dirty(&m->raftlog)))
        return false;
    if (m->write.n == 0) {
        m->whole = journal_take_bytes(&m->raftlog, &m->write);
        return true;
    }
    if (works || rand_below(2) == 0) {
        if (m->whole)
            codec_release(&m->file);
        codec_append(&m->file, codec_written(&m->write));
    }
    codec_release(&m->write);
    raftlog_written(&m->raftlog, works);
    consensus_written(at(i));
    check(i);
    return true;
}

static void flush(int i)
{
    while (move_disk(i, true))
        continue;
}

/* The oldest message between the two. */
static bool deliver(int from, int to)
{
    struct codec *link = &sim.m[from].to[to], in = codec_reader(codec_written(link));
    struct bytes message;

    if (link->n == 0)
        return false;
    codec_bytes(&in, &message);
    assert_true(consensus_receive(at(to), ID(from), message));
    memmove(link->out, in.in.p, in.in.n);
    link->n = in.in.n;
    check(to);
    return true;
}

static void lose_messages(void)
{
    for (int i = 0; i < MASTERS * MASTERS; i++)
        codec_release(&sim.m[i / MASTERS].to[i % MASTERS]);
}

static void restart(int i)
{
    struct master *m = &sim.m[i];

    consensus_release(&m->c);
    raftlog_release(&m->raftlog);
    codec_release(&m->write);
    m->disk_stands = false;
    if (m->file.n != 0)
        assert_int_equal(raftlog_parse(codec_written(&m->file), &m->raftlog), 0);
    m->raftlog.raft_cluster_id = 1;
    m->raftlog.self_id = ID(i);
    consensus_start(&m->c, &m->raftlog, &(struct consensus_options){TIMEOUT_MS, sim.snapshot_entries, on_send, on_applied, m},
                    sim.now_ms);
    check(i);
}

/* One message on each link among these.  False: there was none. */
static bool talk(unsigned among)
{
    bool any = false;

    for (int i = 0; i < MASTERS * MASTERS; i++) {
        flush(i / MASTERS);
        if (among & BIT(i / MASTERS) && among & BIT(i % MASTERS))
            any |= deliver(i / MASTERS, i % MASTERS);
    }
    return any;
}

static void tick(unsigned who)
{
    sim.now_ms += TICK_MS;
    for (int i = 0; i < MASTERS; i++)
        if (who & BIT(i))
            consensus_tick(at(i));
}

/* Time goes by for `ticking`; those of `among` hear each other, and all else is lost. */
static void run(unsigned ticking, unsigned among, unsigned ms)
{
    for (unsigned t = 0; t < ms; t += TICK_MS) {
        tick(ticking);
        for (int rounds = 0; talk(among); rounds++)
            assert_true(rounds < 5000);
        lose_messages();
    }
}

/* It has just won, and nobody has heard of it. */
static void elect(int i, unsigned voters)
{
    for (int steps = 0; consensus_leader(at(i)) != ID(i); steps++) {
        bool any = false;

        assert_true(steps < 1000);
        for (int k = 0; k < MASTERS && consensus_leader(at(i)) != ID(i); k++) {
            flush(k);
            any |= voters & BIT(k) && (deliver(i, k) || deliver(k, i));
        }
        if (!any)
            tick(BIT(i));
    }
    flush(i);
    lose_messages();
}

static int propose(int i)
{
    return consensus_propose(at(i), &(struct entry){.op = ENTRY_KEYS, .ids.servers = ++sim.commands});
}

#define REMOVED 0xff

static int change(int leader, int i, uint8_t role)
{
    struct member_list r = at(leader)->member_list;

    member_list_put(&r, &(struct member){.id = ID(i), .role = role});
    if (role == REMOVED)
        member_list_drop(&r, ID(i));
    return consensus_change(at(leader), &r);
}

static int end_group(void **)
{
    lose_messages();
    for (int i = 0; i < MASTERS; i++) {
        consensus_release(&sim.m[i].c);
        raftlog_release(&sim.m[i].raftlog);
        codec_release(&sim.m[i].file);
        codec_release(&sim.m[i].write);
    }
    memset(&sim, 0, sizeof sim);
    return 0;
}

/* A leads; the first so many vote, the others stand by. */
static void make_group(int voters, uint32_t snapshot_entries)
{
    struct snapshot s = {.index = RAFTLOG_FIRST_INDEX, .term = 1, .members_index = 1};
    struct raftlog *j = &sim.m[A].raftlog;

    sim.snapshot_entries = snapshot_entries;
    member_list_put(&s.member_list, &(struct member){.id = ID(A), .role = MEMBER_VOTER});
    *j = (struct raftlog){.raft_cluster_id = 1, .self_id = ID(A), .term = 1};
    assert_int_equal(raftlog_install(j, &s), 0);
    journal_take_bytes(j, &sim.m[A].file);
    for (int i = 0; i < MASTERS; i++)
        restart(i);
    for (int i = B; i < MASTERS; i++) {
        for (int role = MEMBER_NEW; role <= (i < voters ? MEMBER_VOTER : MEMBER_STANDBY); role++) {
            assert_int_equal(change(A, i, (uint8_t)role), 0);
            run(ALL, ALL, 3 * TICK_MS);
        }
    }
}

/* Left alone, these find a leader, commit, and end up equal.  Returns it. */
static int they_agree(unsigned among)
{
    for (int tries = 0; tries < 100; tries++) {
        run(among, among, 2 * TIMEOUT_MS);
        for (int i = 0; i < MASTERS; i++) {
            bool equal = true;

            if (!(among & BIT(i)) || propose(i) != 0)
                continue;
            run(among, among, 4 * TICK_MS);
            for (int k = 0; k < MASTERS; k++)
                if (among & BIT(k) && member_list_find(&at(i)->member_list, ID(k)) != NULL)
                    equal &= at(k)->state.ids.servers == sim.commands && last(k) == last(i);
            if (equal)
                return i;
        }
    }
    fail_msg("no agreement");
    return A;
}

/* ---- scripted ---- */

/* An entry of an old term that a majority has is not committed by that, and may still be overwritten. */
static void figure_8_of_the_paper(void **)
{
    struct raft_wire has_it = {.message.type = RAFT_APPEND_ENTRIES_RESULT};
    struct codec bytes = {0};
    uint64_t index, old_term;

    make_group(5, NO_SNAPSHOTS);
    assert_int_equal(propose(A), 0);
    index = last(A);
    old_term = sim.m[A].raftlog.term;
    while (talk(BIT(A) | BIT(B)))
        continue;
    lose_messages();
    restart(A);
    elect(E, BIT(C) | BIT(D));
    assert_int_equal(last(E), index);
    restart(E);
    elect(A, BIT(B) | BIT(C));
    /* B and C have the old entry, and not yet the new leader's own after it. */
    has_it.message.append_entries_result =
        (struct raft_append_entries_result){.term = sim.m[A].raftlog.term, .last_log_index = index};
    raft_wire_code(&bytes, &has_it);
    for (int i = B; i <= C; i++) {
        assert_true(consensus_receive(at(A), ID(i), codec_written(&bytes)));
        assert_int_equal(consensus_matched(at(A), ID(i)), index);
    }
    codec_release(&bytes);
    assert_true(at(A)->applied < index);
    assert_false(consensus_serves(at(A)));
    lose_messages();
    restart(A);
    elect(E, BIT(B) | BIT(C));
    they_agree(ALL);
    assert_true(raftlog_get(&sim.m[A].raftlog, index)->term > old_term);
}

static void the_only_voter_restarts_in_a_new_term(void **)
{
    make_group(1, NO_SNAPSHOTS);
    sim.m[A].disk_stands = true;
    assert_int_equal(propose(A), 0);
    run(ALL, ALL, TICK_MS);
    restart(A);
    assert_int_equal(last(B), last(A) + 1); /* the standby has what the leader has lost */
    assert_int_equal(propose(A), 0);
    they_agree(ALL);
}

static void no_vote_is_told_before_the_disk_has_it(void **)
{
    make_group(3, NO_SNAPSHOTS);
    sim.m[C].disk_stands = true;
    run(BIT(B), BIT(B) | BIT(C), 3 * TIMEOUT_MS);
    assert_int_equal(sim.m[C].raftlog.vote, ID(B));
    assert_int_equal(consensus_leader(at(B)), 0);
    sim.m[C].disk_stands = false;
    they_agree(BIT(B) | BIT(C));
}

static void who_has_not_heard_that_it_votes_does_so(void **)
{
    make_group(1, NO_SNAPSHOTS);
    assert_int_equal(change(A, B, MEMBER_VOTER), 0);
    flush(A);
    lose_messages();
    restart(A);
    they_agree(ALL);
}

static void the_better_log_wins_from_an_older_term(void **)
{
    make_group(3, NO_SNAPSHOTS);
    assert_int_equal(propose(A), 0);
    flush(A);
    lose_messages();
    for (int i = 0; i < 3; i++) {
        elect(C, BIT(B));
        restart(C);
    }
    restart(A);
    assert_int_equal(they_agree(BIT(A) | BIT(B)), A);
}

static void a_roster_may_stand_anywhere_in_a_message(void **)
{
    make_group(3, NO_SNAPSHOTS);
    assert_int_equal(propose(A), 0);
    assert_int_equal(change(A, E, REMOVED), 0);
    lose_messages();
    they_agree(ALL);
    assert_int_equal(change(they_agree(BIT(B) | BIT(C)), D, REMOVED), 0);
}

static void an_overwritten_roster_leaves_the_one_before(void **)
{
    make_group(3, NO_SNAPSHOTS);
    assert_int_equal(change(A, E, REMOVED), 0);
    while (talk(ALL))
        continue;
    assert_true(at(D)->applied < at(D)->members_index);
    assert_int_equal(change(A, E, MEMBER_NEW), 0);
    assert_true(deliver(A, D));
    lose_messages();
    they_agree(BIT(B) | BIT(C) | BIT(D));
    assert_null(member_list_find(&at(D)->member_list, ID(E)));
}

static void entries_that_the_snapshot_covers_are_acknowledged(void **)
{
    make_group(3, 24);
    while (last(A) < 22)
        they_agree(ALL);
    while (sim.m[C].raftlog.snapshot.index <= consensus_matched(at(A), ID(C))) {
        assert_int_equal(propose(A), 0);
        while (talk(BIT(A) | BIT(B)) || deliver(A, C))
            continue;
        lose_messages();
    }
    restart(C);
    run(BIT(A), BIT(A) | BIT(B), 2 * TICK_MS);
    tick(BIT(A));
    assert_true(deliver(A, C));
    while (deliver(C, A))
        continue;
    assert_int_equal(consensus_matched(at(A), ID(C)), last(A));
}

static void a_late_pre_vote_deposes_nobody(void **)
{
    uint64_t term;

    make_group(3, NO_SNAPSHOTS);
    term = sim.m[A].raftlog.term;
    run(BIT(A), BIT(A) | BIT(C), 3 * TIMEOUT_MS);
    tick(BIT(A) | BIT(B));
    assert_true(deliver(B, C) && deliver(A, B) && deliver(C, B));
    assert_int_equal(sim.m[B].raftlog.term, term);
}

static void a_leader_that_is_gone_is_replaced_before_the_timeout(void **)
{
    make_group(3, NO_SNAPSHOTS);
    consensus_leader_gone(at(B)); /* one that is mistaken disturbs nobody */
    run(ALL, ALL & ~BIT(A), TIMEOUT_MS / 2);
    assert_int_equal(sim.m[B].raftlog.term, sim.m[A].raftlog.term);
    run(ALL, ALL, 2 * TICK_MS);
    consensus_leader_gone(at(B));
    consensus_leader_gone(at(C));
    run(BIT(B), BIT(B) | BIT(C), TIMEOUT_MS / 2);
    assert_true(consensus_serves(at(B)));
}

static void a_transfer_takes_no_time(void **)
{
    make_group(3, NO_SNAPSHOTS);
    assert_int_equal(propose(A), 0);
    assert_int_equal(consensus_transfer(at(A), ID(B)), DFS_EBUSY);
    run(0, ALL, TICK_MS);
    assert_int_equal(consensus_transfer(at(A), ID(B)), 0);
    assert_int_equal(propose(A), DFS_ESTALE);
    run(0, ALL, TICK_MS);
    assert_true(consensus_serves(at(B)));
}

static void an_entry_of_a_newer_program_is_never_skipped(void **)
{
    uint64_t applied;

    make_group(1, NO_SNAPSHOTS);
    applied = at(A)->applied;
    assert_int_equal(consensus_propose(at(A), &(struct entry){.op = ENTRY_FEATURE + 100}), 0);
    assert_int_equal(propose(A), 0);
    journal_take_bytes(&sim.m[A].raftlog, &sim.m[A].write);
    raftlog_written(&sim.m[A].raftlog, true);
    consensus_written(at(A));
    assert_int_equal(at(A)->rc, DFS_EVERSION);
    assert_int_equal(at(A)->applied, applied);
    assert_false(consensus_serves(at(A)));
}

/* ---- drawn ---- */

static void lead_somehow(int i, int k)
{
    const struct member *m = member_list_find(&at(i)->member_list, ID(k));

    if (i == k || rand_below(4) != 0)
        propose(i);
    else if (m == NULL || m->role == MEMBER_STANDBY)
        change(i, k, m == NULL ? MEMBER_STANDBY : MEMBER_VOTER);
    else if (rand_below(2) == 0)
        change(i, k, REMOVED);
    else
        consensus_transfer(at(i), ID(k));
    check(i);
}

static void draw_step(uint32_t *stuck_links)
{
    int i = (int)rand_below(MASTERS), k = (int)rand_below(MASTERS);
    uint32_t draw = rand_below(1000);

    if (draw < 700) {
        for (uint32_t n = 1 + rand_below(8); n > 0 && !(*stuck_links & BIT(i * MASTERS + k)); n--)
            deliver(i, k);
    } else if (draw < 890) {
        move_disk(i, rand_below(30) != 0);
    } else if (draw < 910) {
        tick(ALL);
    } else if (draw < 985) {
        if (consensus_serves(at(i)))
            lead_somehow(i, k);
    } else if (draw < 995) {
        codec_release(&sim.m[i].to[k]);
    } else if (draw < 997) {
        restart(i);
    } else if (draw < 998) {
        consensus_leader_gone(at(i));
    } else {
        *stuck_links = rand_u32();
        *stuck_links &= rand_below(3) == 0 ? 0 : rand_u32();
    }
}

static void anything_in_any_order(void **state)
{
    const char *seed = getenv("DFS_TEST_SEED"), *count = getenv("DFS_CRASH_RUNS");
    uint64_t first = seed != NULL ? strtoull(seed, NULL, 0) : 1, runs = count != NULL ? strtoull(count, NULL, 0) : 200;
    uint64_t entries = 0, terms = 0;

    for (uint64_t s = first; s < first + runs; s++) {
        uint32_t stuck_links = 0;
        int leader;

        printf("seed %" PRIu64 "\n", s);
        rand_seed_for_tests(s);
        make_group(1 + (int)rand_below(MASTERS), 2 + rand_below(30));
        for (int step = 0; step < 20000; step++)
            draw_step(&stuck_links);
        leader = they_agree(ALL);
        entries += last(leader);
        terms += sim.m[leader].raftlog.term;
        end_group(state);
    }
    printf("%" PRIu64 " runs: %" PRIu64 " entries in %" PRIu64 " terms\n", runs, entries, terms);
    assert_true(runs < 10 || (entries > 50 * runs && terms > 5 * runs));
}

#define TEST(f) cmocka_unit_test_teardown(f, end_group)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(figure_8_of_the_paper),
        TEST(the_only_voter_restarts_in_a_new_term),
        TEST(no_vote_is_told_before_the_disk_has_it),
        TEST(who_has_not_heard_that_it_votes_does_so),
        TEST(the_better_log_wins_from_an_older_term),
        TEST(a_roster_may_stand_anywhere_in_a_message),
        TEST(an_overwritten_roster_leaves_the_one_before),
        TEST(entries_that_the_snapshot_covers_are_acknowledged),
        TEST(a_late_pre_vote_deposes_nobody),
        TEST(a_leader_that_is_gone_is_replaced_before_the_timeout),
        TEST(a_transfer_takes_no_time),
        TEST(an_entry_of_a_newer_program_is_never_skipped),
        TEST(anything_in_any_order),
    };

    if (rand_init() != 0)
        return 1;
    setvbuf(stdout, NULL, _IOLBF, 0);
    rand_seed_for_tests(1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
