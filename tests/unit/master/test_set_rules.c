/* Tests the rules of replica sets with a table and with random set views. Whatever servers report, no CHECK in the rules may
 * fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "master/sets/rules.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "needle/err.h"

#define REPLICAS   4u
#define GENERATION 5u
#define MANAGED    (SET_IS_PUBLISHED | SET_WAS_MANAGED)
#define DEGRADABLE (MANAGED | SET_MAY_DEGRADE)

/* A replica is a word: its role (Full, fIlling, Awaited, Outside), then any of
 *   ?  its server is away       !  and no lease covers it     w  legacy             -  no heartbeat names it
 *   +  it was brought           r  it is to retire            #  other counts       <  >  0  the generation that it reports
 *   q  the same, but the fault may be the leader's                k  and the leader is accused
 *   z  its server has stopped, and no lease covers it         g  and is back without the directory
 *   D  a delete waits     e  an OUT was deferred beside it
 *   h  its disk hangs or hung       P  a put waits       n  its server has no Attend stream, as w has none       %  it has files
 *   v  it has been vacuumed         L  it is low on space             N  it has had no space for a put
 *   R  it is back from a stop        u  unchecked   f  backfilled   s  stepped down   b  broken   a  absent   d  deleted   c
 * REPLICA_BROUGHT */
static const char roles[] = "FIAO", states[] = ".u..f.sbadc", marks[] = "?!qkzgDeRhLNPn%vw-+r#<>0ufsbadc";
static struct set_view s;
static struct volume_layout layout;
static struct topo_volume volume;
static struct data_node nodes[REPLICAS];
static struct replica replicas[REPLICAS], listed[REPLICAS];
static struct replica_report reports[REPLICAS];

static void add_replica(const char *word)
{
    uint32_t i = s.count++;
    struct replica_view *c = &s.replicas[i];
    const char *state = strpbrk(word, states);

    reports[i] = (struct replica_report){0};
    *c = (struct replica_view){.location = i + 1,
                               .role = (unsigned)(strchr(roles, word[0]) - roles),
                               .report = &reports[i],
                               .fenced = strpbrk(word, "!qzg"),
                               .in_doubt = strchr(word, 'q'),
                               .is_kept = strchr(word, 'k'),
                               .stopped = strpbrk(word, "zg"),
                               .dir_gone = strchr(word, 'g'),
                               .heard = strpbrk(word, "?!qzg") == NULL};
    set_record_put(&s.set, c->location, c->role);
    if (!c->heard)
        return;
    c->node = &nodes[i];
    c->settled = true;
    c->legacy = strchr(word, 'w');
    c->missing = strchr(word, '-');
    c->brought = strpbrk(word, "+c");
    replicas[i] = (struct replica){.node = c->node, .delete_count = strchr(word, '#') != NULL};
    replicas[i].file_count = strchr(word, '%') != NULL;
    replicas[i].compact_revision = strchr(word, 'v') != NULL;
    c->replica = c->missing ? NULL : &replicas[i];
    if (c->replica != NULL && (c->role == ROLE_FULL || !volume.by_set))
        listed[volume.replica_count++] = replicas[i];
    if (c->legacy)
        return;
    c->reported = true;
    c->attends = strchr(word, 'n') == NULL;
    reports[i].put_needs_out = strchr(word, 'P');
    c->out_deferred = strchr(word, 'e');
    c->returned = strchr(word, 'R');
    reports[i].needs_out = strchr(word, 'D');
    reports[i].stalled = strchr(word, 'h');
    reports[i].low_space = strchr(word, 'L');
    reports[i].rejected_put = strchr(word, 'N');
    c->retiring = strchr(word, 'r');
    reports[i].state = state != NULL ? (unsigned)(strchr(states, *state) - states) : 0;
    if ((s.set.flags & SET_IS_PUBLISHED) && strchr(word, '0') == NULL)
        reports[i].generation = GENERATION - (strchr(word, '<') != NULL);
    reports[i].generation += strchr(word, '>') != NULL;
}

/* flags 0: there is no set. */
static void build_view(uint8_t wanted, uint8_t flags, const char *words)
{
    char word[8];

    layout.placement.same_rack = (uint8_t)(wanted - 1);
    volume = (struct topo_volume){.layout = &layout, .replicas = listed, .by_set = flags & (SET_WAS_MANAGED | SET_IS_DELETED)};
    s = (struct set_view){.volume = &volume, .wanted = wanted, .required = wanted, .replication = layout.placement.same_rack};
    s.set = (struct set_record){
        .volume_id = 1, .generation = flags != 0 ? GENERATION : 0, .replication = s.replication, .flags = flags};
    for (int n = 0; sscanf(words, "%7s%n", word, &n) == 1; words += n)
        add_replica(word);
    volume.inside_count = (uint8_t)min_u64(volume.replica_count, flags & SET_IS_UNMANAGED ? wanted : REPLICAS);
}

static void by_the_table(void **)
{
    static const struct {
        uint8_t wanted, flags;
        const char *replicas;
        const char *then; /* the roles and the kind; or "=" and the orders: R step down, S quarantine, D drop, T send set */
    } rows[] = {
        {2, 0, "O O", "FF strict"},
        {2, 0, "O", "F loose"},
        {2, 0, "O Ow", "FF loose"},
        {2, 0, "O O O", "FFO strict"},
        {1, 0, "O O", "FF loose"},
        {2, 0, "O O>", "=.T"},
        {2, MANAGED, "F F?", "=.."},
        {2, MANAGED, "F F!", "FA strict"},
        {2, MANAGED, "F? F!", "=.."},
        {2, MANAGED, "Fa- F!", "=.."},
        {2, MANAGED, "F Fs", "FA strict"},
        {2, MANAGED, "F Fs<", "=.."},
        {2, MANAGED, "F Fb", "FO strict"},
        {2, MANAGED, "Fs Fs", "FF strict"},
        {2, MANAGED, "Fs F!", "=.."},
        {2, MANAGED, "F A<", "FI strict"},
        {2, MANAGED, "F! A<", "=.."},
        {2, MANAGED, "F If", "FF strict"},
        {2, MANAGED, "F If<", "=.."},
        {2, MANAGED, "F F A!", "FFO strict"},
        {2, MANAGED, "F Fz", "=.."},
        {3, MANAGED, "F Fz Fz", "=..."},
        {3, MANAGED, "F Fz Az", "=..."},
        {2, MANAGED, "Fz Fz", "=.."},
        {2, MANAGED, "FD Fz", "FA strict"},
        {2, MANAGED, "FD< Fz", "=.."},
        {2, MANAGED, "Fu Fz", "FA strict"},
        {3, MANAGED, "F F! Fz", "FAF strict"},
        {2, MANAGED, "F Fg", "FA strict"},
        {2, MANAGED, "F F Fz", "FFO strict"},
        {3, MANAGED, "F Fz A<", "FAI strict"},
        {2, MANAGED, "F Fz Iz", "FFA strict"},
        {2, MANAGED, "Fb Fz", "=.."},
        {2, MANAGED, "Fd- Fz", "=.."},
        {2, MANAGED, "Fde- Fz", "FA strict"},
        {2, MANAGED, "Fe- Fz", "=.."},
        {3, MANAGED | SET_IS_UNCONFIRMED, "F Fg Fg", "FFF strict"},
        {3, MANAGED | SET_IS_UNCONFIRMED, "F Fg Fz", "=..."},
        {2, MANAGED | SET_IS_UNCONFIRMED, "Fg Fg", "=.."},
        {2, MANAGED, "F FR", "FF strict"},
        {2, MANAGED, "F FRu", "=.."},
        {2, MANAGED, "F FR<", "=.."},
        {2, MANAGED, "F Fbh", "FA strict"},
        {2, MANAGED, "F Abh", "=.."},
        {2, MANAGED, "F Ab", "FO strict"},
        {2, MANAGED, "F F Abh", "FFO strict"},
        {2, MANAGED, "Fbh Fbh", "=.."},
        {2, MANAGED, "Fsh Fbh", "FF strict"},
        {2, MANAGED, "Fsh Fz", "FF strict"},
        {2, MANAGED, "Fs Fbh", "=.."},
        {2, MANAGED, "F F Fr", "=..R"},
        {2, MANAGED, "F F? Fr", "=..."},
        {2, MANAGED, "F Fr Fr", "=..."},
        {2, MANAGED, "F F Or", "=..S"},
        {2, MANAGED, "F! F! Or", "=..."},
        {1, MANAGED, "Frs F", "OF loose"},
        {2, MANAGED, "F Fd-", "FO strict"},
        {2, MANAGED, "F Fd-<", "FO strict"},
        {2, MANAGED, "F Id-", "FO strict"},
        {2, MANAGED, "F Id-<", "=.."},
        {2, MANAGED, "F Id-0", "=.."},
        {2, MANAGED, "F Ia-<", "=.."},
        {2, MANAGED, "Fd- Fd-", "OO deleted"},
        {2, MANAGED, "Fd- F!", "=.."},
        {1, SET_IS_UNMANAGED, "F Oc", "FI strict"},
        {1, MANAGED, "Fd- I+", "OF strict"},
        {1, MANAGED, "Fd- I-", "OI deleted"},
        {1, SET_IS_UNMANAGED, "F-", "=."},
        {1, SET_IS_UNMANAGED, "F- O", "OF loose"},
        {1, MANAGED | SET_IS_UNMANAGED, "F- O<", "=.."},
        {2, MANAGED, "F Fw I", "FFO loose"},
        {2, MANAGED, "F Aw", "FA loose"},
        {2, MANAGED, "F Aw#", "=.."},
        {2, MANAGED | SET_IS_UNMANAGED, "F Aw", "FF loose"},
        {2, MANAGED | SET_IS_UNMANAGED, "F Aw#", "FA strict"},
        {2, MANAGED | SET_IS_UNMANAGED, "Fw F! Oc", "FOF loose"},
        {2, SET_IS_PUBLISHED | SET_IS_UNMANAGED, "Fw F F", "FFF loose"},
        {3, MANAGED | SET_IS_UNMANAGED, "F F! F! Oc", "FFFF loose"},
        {2, MANAGED | SET_IS_UNMANAGED, "F F! Oc", "FAI strict"},
        {2, MANAGED | SET_IS_UNMANAGED, "Fw F F", "FFO loose"},
        {2, MANAGED | SET_IS_UNMANAGED, "Fw F Fc", "=..."},
        {2, MANAGED | SET_IS_UNMANAGED, "Fw Fb Oc", "FOF loose"},
        {2, MANAGED | SET_IS_UNMANAGED, "Fw Fb F", "=..."},
        {2, MANAGED | SET_IS_UNMANAGED, "Fw- A!", "=.."},
        {1, SET_IS_UNMANAGED, "Fw-", "O deleted"},
        {3, MANAGED, "F F A? I!", "FFAO strict"},
        {3, MANAGED, "F A? I!", "FAA strict"},
        {2, MANAGED | SET_IS_UNCONFIRMED, "F F!", "=.."},
        {2, MANAGED | SET_IS_UNCONFIRMED, "F F>", "=.T"},
        {2, MANAGED | SET_IS_DELETED | SET_IS_DROPPED, "F< F! O< O0", "=D.S."},
        {2, MANAGED | SET_IS_DELETED, "O0", "F loose"},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char letters[REPLICAS + 1] = "", got[32];
        struct decision v;

        build_view(rows[i].wanted, rows[i].flags, rows[i].replicas);
        for (uint32_t k = 0; k < s.count; k++)
            s.replicas[k].attends = false; /* or SET_MAY_DEGRADE would change, which with_min_replicas() covers */
        rules_judge(&s, &v);
        for (uint32_t k = 0; k < s.count; k++)
            letters[k] = *(v.changes ? &roles[set_record_role(&v.set, k + 1)] : &".RSDT"[v.orders[k]]);
        snprintf(got, sizeof got, "%s%s%s", v.changes ? "" : "=", letters,
                 !v.changes                       ? ""
                 : v.set.flags & SET_IS_DELETED   ? " deleted"
                 : v.set.flags & SET_IS_UNMANAGED ? " loose"
                                                  : " strict");
        if (strcmp(got, rows[i].then) != 0)
            fail_msg("row %zu, '%s': %s, not %s", i, rows[i].replicas, got, rows[i].then);
    }
}

static void with_min_replicas(void **)
{
    static const struct {
        uint8_t wanted, required, flags;
        const char *replicas;
        const char *then; /* "=", or the roles and then "+" with SET_MAY_DEGRADE, "-" without it, or "u" if the set is unmanaged */
    } rows[] = {
        /* A put takes a stopped member OUT only if it can then succeed. */
        {3, 2, DEGRADABLE, "F F Fz", "="},
        {3, 2, DEGRADABLE, "FP F Fz", "FFA+"},
        {3, 2, DEGRADABLE, "FP< F Fz", "="},
        {3, 2, DEGRADABLE, "FP F F?", "="},
        {3, 2, DEGRADABLE, "FP F? Fz", "="},
        {3, 2, DEGRADABLE, "FP Fz Fz", "="},
        {3, 2, DEGRADABLE, "FP Fz Az", "="},
        {3, 3, DEGRADABLE, "FP F Fz", "="},
        {3, 2, MANAGED, "FP F Fz", "="},
        {3, 2, DEGRADABLE | SET_IS_UNCONFIRMED, "FP F Fz", "="},
        {2, 1, DEGRADABLE, "FP Fz", "FA+"},
        /* A leader that may be the faulty one leaves as many members as a put needs, and never only one. */
        {3, 2, DEGRADABLE, "F F Fq", "FFA+"},
        {3, 2, DEGRADABLE, "F F Fqk", "="},
        {3, 2, DEGRADABLE, "F Fq Fq", "="},
        {3, 2, DEGRADABLE, "FD Fqz Fqz", "="},
        {3, 2, DEGRADABLE, "F Fq Az", "="},
        {3, 1, DEGRADABLE, "F Fq Fq", "="},
        {3, 3, DEGRADABLE, "F F Fq", "="},
        {3, 2, DEGRADABLE, "F F! F!", "FAA+"},
        {3, 2, DEGRADABLE, "FD Fz Fz", "FAA+"},
        /* The flag needs every member's word, and ends with the first older one. */
        {3, 2, MANAGED, "F F F", "FFF+"},
        {3, 3, MANAGED, "F F F", "FFF+"},
        {3, 2, MANAGED, "F F Fn", "="},
        {3, 2, MANAGED, "F F Az", "="},
        {3, 2, MANAGED, "F F A<", "FFI+"},
        {3, 2, MANAGED, "F F F On", "FFFO+"},
        {3, 2, DEGRADABLE, "F F Fn", "FFF-"},
        {3, 2, DEGRADABLE, "F F An<", "FFI-"},
        {3, 2, DEGRADABLE, "F F Aw#", "FFA-"},
        {3, 2, DEGRADABLE, "F F Fw", "FFFu"},
        {2, 1, DEGRADABLE, "Fsn F!", "="},
        /* Equal counts prove nothing if the members have been vacuumed since. */
        {3, 2, DEGRADABLE, "F F Aw", "FFAu"},
        {3, 2, DEGRADABLE, "Fv Fv Aw", "FFA-"},
        {3, 2, MANAGED | SET_IS_UNMANAGED, "Fw F A", "FFFu"},
        {3, 2, MANAGED | SET_IS_UNMANAGED, "Fwv Fv A", "="},
        /* New volumes. */
        {3, 2, 0, "O O O", "FFF+"},
        {3, 2, 0, "O O On", "FFF-"},
        {3, 2, 0, "O O", "FF+"},
        {2, 1, 0, "O", "F+"},
        {3, 2, 0, "O", "Fu"},
        {3, 3, 0, "O O", "FFu"},
        {3, 2, 0, "O On", "FFu"},
        {3, 2, 0, "O Ow", "FFu"},
        {3, 2, 0, "O O%", "FFu"},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char got[REPLICAS + 2] = "=";
        struct decision v;

        build_view(rows[i].wanted, rows[i].flags, rows[i].replicas);
        s.required = rows[i].required;
        rules_judge(&s, &v);
        for (uint32_t k = 0; v.changes && k < s.count; k++)
            got[k] = roles[set_record_role(&v.set, k + 1)];
        if (v.changes)
            got[s.count] = *(v.set.flags & SET_MAY_DEGRADE ? "+" : v.set.flags & SET_IS_UNMANAGED ? "u" : "-");
        if (strcmp(got, rows[i].then) != 0)
            fail_msg("row %zu, '%s': %s, not %s", i, rows[i].replicas, got, rows[i].then);
    }
}

static void a_full_disk_steps_down_only_for_a_put_that_can_succeed(void **)
{
    static const struct {
        uint8_t required, flags;
        const char *replicas, *told; /* "s" for each member that is told to step down */
    } rows[] = {
        {2, DEGRADABLE, "F F FL", "..."},   {2, DEGRADABLE, "FP F FL", "..s"},  {2, DEGRADABLE, "F F FLP", "..s"},
        {2, DEGRADABLE, "FP FL FL", "..."}, {2, DEGRADABLE, "FP F? FL", "..."}, {2, DEGRADABLE, "FP FL IL", "..."},
        {3, DEGRADABLE, "FP F FL", "..."},  {1, DEGRADABLE, "FP FL FL", ".ss"}, {1, DEGRADABLE, "FLP FL FL", "..."},
        {2, MANAGED, "FP F FL", "..."},     {2, DEGRADABLE, "FP F FN", "..s"},  {2, DEGRADABLE, "F F FN", "..."},
        {2, DEGRADABLE, "FP FN FL", "..."},
    };

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char got[REPLICAS + 1] = "";
        struct decision v;

        build_view(3, rows[i].flags, rows[i].replicas);
        s.required = rows[i].required;
        rules_judge(&s, &v);
        for (uint32_t k = 0; k < s.count; k++)
            got[k] = v.orders[k] == DFS_PB__ORDER_KIND__ORDER_STEP_DOWN ? 's' : '.';
        if (strcmp(got, rows[i].told) != 0)
            fail_msg("row %zu, '%s': %s, not %s", i, rows[i].replicas, got, rows[i].told);
        assert_true(set_coding_put(&s.set.coding, 1, SHARD_SET_CURRENT)); /* with a shard set, all members stay */
        rules_judge(&s, &v);
        assert_null(memchr(v.orders, DFS_PB__ORDER_KIND__ORDER_STEP_DOWN, s.count));
    }
}

static void a_joiner_of_a_short_set_is_listed(void **)
{
    struct decision v;

    build_view(3, MANAGED | SET_IS_UNMANAGED, "F! F! F Oc");
    rules_judge(&s, &v);
    assert_true(v.changes && v.set.count == 4 && v.set.members[0].location == 3 && v.set.members[1].location == 4);
}

static void a_new_replica_settles_who_is_listed(void **)
{
    static const struct {
        const char *replicas, *order; /* of the members, by their positions in `replicas` */
    } rows[] = {{"F Fb Fw Oc", "1342"}, {"F F! F! Oc", "1423"}, {"F F- Fw Oc", "134"}, {"F F Fw Oc", "1234"}};

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char order[REPLICAS + 1] = "";
        struct decision v;

        build_view(3, SET_IS_UNMANAGED | SET_IS_PUBLISHED, rows[i].replicas);
        rules_judge(&s, &v);
        for (uint32_t k = 0; k < v.set.count; k++)
            order[k] = (char)('0' + v.set.members[k].location);
        assert_string_equal(order, rows[i].order);
        assert_true(v.set.flags & SET_WAS_MANAGED);
    }
}

static void a_replica_without_a_source_settles_nothing(void **)
{
    struct decision v;

    build_view(2, SET_IS_UNMANAGED | SET_IS_PUBLISHED, "F! F! O+");
    rules_judge(&s, &v);
    assert_false(v.set.flags & SET_WAS_MANAGED);
}

static uint32_t below(uint32_t n)
{
    static unsigned short seed[3] = {1, 3, 0};

    return (uint32_t)nrand48(seed) % n;
}

static bool random_survey(void)
{
    static const uint8_t kinds[] = {0,       SET_IS_UNMANAGED, SET_IS_UNMANAGED | SET_IS_PUBLISHED, SET_IS_UNMANAGED | MANAGED,
                                    MANAGED, MANAGED,          MANAGED | SET_IS_UNCONFIRMED,        MANAGED | SET_IS_DELETED,
                                    DEGRADABLE};
    char words[REPLICAS * 5 + 1] = "", *at = words;
    uint32_t members = below(REPLICAS + 1), count = members + below(REPLICAS + 1 - members);

    for (uint32_t i = 0; i < count; i++) {
        *at++ = roles[i < members ? below(4) % 3 : ROLE_OUTSIDE];
        for (uint32_t n = below(4); n > 0; n--)
            *at++ = marks[below(sizeof marks - 1)];
        *at++ = ' ';
    }
    build_view((uint8_t)(1 + below(3)), kinds[below(sizeof kinds)], words);
    s.required = 1 + below(s.wanted);
    return set_record_is_valid(&s.set);
}

static bool a_full_member_is_left(const struct decision *v)
{
    FOREACH_REPLICA (c, &s)
        if (c->role == ROLE_FULL && c->replica != NULL && v->orders[c - s.replicas] == DFS_PB__ORDER_KIND__ORDER_NONE)
            return true;
    return false;
}

static void the_log_names_the_member_that_leaves_until_its_move_has_ended(void **)
{
    static const struct {
        const char *replicas;
        bool still_leaves;
    } rows[] = {{"F F If", true}, {"F F I!", false}};
    struct decision v;

    build_view(2, MANAGED, "F F");
    assert_int_equal(rules_replace(&s, 2, 3, &v), 0);
    assert_true(!v.set.members[0].leaving && v.set.members[1].leaving && !v.set.members[2].leaving);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        build_view(2, MANAGED, rows[i].replicas);
        s.set.members[1].leaving = true;
        rules_judge(&s, &v);
        assert_true(v.changes);
        assert_int_equal(v.set.members[1].leaving, rows[i].still_leaves);
    }
}

static void an_unreadable_member_of_a_drained_disk_may_go_if_it_has_its_peers(void **)
{
    static const struct {
        const char *replicas;
        uint8_t wanted;
        bool is_drained;
        int rc;
    } rows[] = {
        {"F F F", 3, true, 0}, {"F F F", 3, false, DFS_EDENIED}, {"F F F?", 3, true, DFS_EDENIED}, {"F", 1, true, DFS_EDENIED}};
    struct decision v;

    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        build_view(rows[i].wanted, MANAGED, rows[i].replicas);
        s.replicas[0].disk_draining = rows[i].is_drained;
        s.replicas[0].move = MOVE_FAILED;
        reports[0].move_unreadable = true;
        assert_int_equal(rules_retire(&s, 1, &v), rows[i].rc);
    }
}

static void a_member_does_not_retire_while_the_other_one_steps_down(void **)
{
    struct decision v;

    build_view(1, DEGRADABLE, "FPr FL");
    rules_judge(&s, &v);
    assert_int_equal(v.orders[0], DFS_PB__ORDER_KIND__ORDER_NONE);
    assert_int_equal(v.orders[1], DFS_PB__ORDER_KIND__ORDER_STEP_DOWN);
}

static void whatever_servers_say(void **)
{
    static int (*const asked[])(const struct set_view *, uint32_t, struct decision *) = {rules_backfill, rules_retire, rules_abandon,
                                                                                        rules_accept};
    uint32_t changes = 0;
    struct decision v;

    for (uint32_t round = 0; round < 300000; round++) {
        if (!random_survey())
            continue;
        rules_judge(&s, &v);
        changes += v.changes;
        if (s.set.generation == 0 || (s.set.flags & SET_IS_DELETED))
            continue;
        assert_null(memchr(v.orders, DFS_PB__ORDER_KIND__ORDER_DROP, s.count));
        assert_true(memchr(v.orders, DFS_PB__ORDER_KIND__ORDER_QUARANTINE, s.count) == NULL || a_full_member_is_left(&v));
        for (size_t i = 0; i < ARRAY_LEN(asked); i++)
            if (asked[i](&s, 1 + below(REPLICAS + 1), &v) == 0 && v.changes)
                assert_true(set_record_count(&v.set, ROLE_FULL) > 0 && v.set.generation > GENERATION);
    }
    assert_true(changes > 30000);
}

/* The first member reports that it has switched to location `to`. */
static struct decision judge_switch(uint8_t wanted, uint8_t flags, const char *words, uint32_t to, uint32_t generation)
{
    struct decision v;

    build_view(wanted, flags, words);
    reports[0].move_state = DFS_PB__MOVE_STATE__MOVE_STATE_SWITCHED;
    reports[0].move_from = 1;
    reports[0].move_generation = generation;
    s.replicas[0].move_to = to;
    rules_judge(&s, &v);
    return v;
}

static void the_set_follows_only_a_move_that_is_vouched_for(void **)
{
    struct decision v = judge_switch(2, MANAGED, "F F", 9, GENERATION);

    assert_true(v.changes && v.set.count == 2 && v.set.members[0].location == 9 && v.set.members[0].role == ROLE_FULL);
    v = judge_switch(2, MANAGED, "F F A!", 3, GENERATION);
    assert_true(v.changes && v.set.count == 2 && v.set.members[0].location == 3);
    assert_false(judge_switch(2, MANAGED, "F F", 9, GENERATION - 1).follows_move);
    assert_false(judge_switch(2, MANAGED, "F F", 9, 0).follows_move);
    assert_false(judge_switch(2, MANAGED, "Fs F", 9, GENERATION).follows_move);
    assert_false(judge_switch(2, MANAGED, "A F", 9, GENERATION).follows_move);
    assert_false(judge_switch(2, MANAGED, "F F", 2, GENERATION).follows_move);
    assert_false(judge_switch(2, MANAGED | SET_IS_UNCONFIRMED, "F F", 9, GENERATION).follows_move);
}

static void a_member_in_another_directory_stays_until_its_server_has_reported(void **)
{
    struct decision v;

    for (int heard = 0; heard < 2; heard++) {
        build_view(2, MANAGED, heard ? "F F-" : "F F?");
        s.replicas[1].elsewhere = true;
        rules_judge(&s, &v);
        assert_int_equal(set_record_role(&v.set, 2), heard ? ROLE_EXPECTED : ROLE_FULL);
    }
}

static void a_move_begins_only_in_a_quiet_set(void **)
{
    static const char *const rejected[] = {"F F?", "F F I", "I F", "Fs F", "Fr F"};
    struct decision v;

    for (size_t i = 0; i < ARRAY_LEN(rejected); i++) {
        build_view(2, MANAGED, rejected[i]);
        assert_int_equal(rules_move(&s, 1, &v), DFS_EDENIED);
    }
    build_view(2, SET_IS_UNMANAGED, "F Fw");
    assert_int_equal(rules_move(&s, 1, &v), DFS_EDENIED);
    build_view(2, MANAGED, "F F");
    assert_true(rules_move(&s, 1, &v) == 0 && !v.changes);
    build_view(1, SET_IS_UNMANAGED, "F");
    assert_true(rules_move(&s, 1, &v) == 0 && v.changes && v.set.flags == (MANAGED | SET_IS_UNMANAGED));
}

static void what_a_move_has_left_does_not_count_as_moved_by_hand(void **)
{
    struct decision v;

    for (int left = 0; left < 3; left++) {
        build_view(1, MANAGED | SET_IS_UNMANAGED, "Fg O0");
        s.replicas[1].draining = left == 1;
        reports[1].move_state = left == 2 ? DFS_PB__MOVE_STATE__MOVE_STATE_SWITCHED : DFS_PB__MOVE_STATE__MOVE_STATE_NONE;
        rules_judge(&s, &v);
        assert_int_equal(set_record_role(&v.set, 2), left == 0 ? ROLE_FULL : ROLE_OUTSIDE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(by_the_table),
                                       cmocka_unit_test(with_min_replicas),
                                       cmocka_unit_test(a_full_disk_steps_down_only_for_a_put_that_can_succeed),
                                       cmocka_unit_test(a_joiner_of_a_short_set_is_listed),
                                       cmocka_unit_test(a_new_replica_settles_who_is_listed),
                                       cmocka_unit_test(a_replica_without_a_source_settles_nothing),
                                       cmocka_unit_test(the_log_names_the_member_that_leaves_until_its_move_has_ended),
                                       cmocka_unit_test(an_unreadable_member_of_a_drained_disk_may_go_if_it_has_its_peers),
                                       cmocka_unit_test(the_set_follows_only_a_move_that_is_vouched_for),
                                       cmocka_unit_test(a_member_in_another_directory_stays_until_its_server_has_reported),
                                       cmocka_unit_test(a_move_begins_only_in_a_quiet_set),
                                       cmocka_unit_test(what_a_move_has_left_does_not_count_as_moved_by_hand),
                                       cmocka_unit_test(whatever_servers_say),
        cmocka_unit_test(a_member_does_not_retire_while_the_other_one_steps_down)};

    return cmocka_run_group_tests(tests, NULL, NULL) != 0;
}
