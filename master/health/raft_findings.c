/* Derives the health of the Raft cluster, and the findings about it, from one master's view. */
#include "master/health/raft_findings.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "net/health/advice.h"
#include "net/health/events.h"
#include "net/keyring.h"

/* ---- members ---- */

/* The first online member with the longest log; NULL if none is online. */
static const struct raft_member *most_up_to_date(const struct raft_view *v)
{
    const struct raft_member *best = NULL;

    for (uint32_t i = 0; i < v->member_count; i++)
        if (v->members[i].up && (best == NULL || v->members[i].last_index > best->last_index))
            best = &v->members[i];
    return best;
}

static uint64_t entries_behind(const struct raft_view *v, const struct raft_member *m)
{
    const struct raft_member *best = most_up_to_date(v);

    return best != NULL && best->last_index > m->last_index + GROUP_BEHIND_ENTRIES ? best->last_index - m->last_index : 0;
}

const char *member_state(const struct raft_view *v, const struct raft_member *m)
{
    if (!m->up)
        return "down";
    if (m->cannot_write)
        return "cannot write";
    if (member_leads(v, m))
        return "leads";
    if (entries_behind(v, m) != 0)
        return "behind";
    return !m->voter ? "stands by" : v->leader[0] != '\0' ? "follows" : "votes";
}

/* ---- the cluster ---- */

struct tally {
    int voters, up, able; /* up: online voters; able: those that can also write */
    int quorum;
    bool all_well;
};

static struct tally count(const struct raft_view *v)
{
    struct tally t = {.all_well = true};

    for (uint32_t i = 0; i < v->member_count; i++) {
        const struct raft_member *m = &v->members[i];

        t.voters += m->voter;
        t.up += m->voter && m->up;
        t.able += m->voter && m->up && !m->cannot_write;
        t.all_well &= m->up && !m->cannot_write && entries_behind(v, m) == 0;
    }
    t.quorum = t.voters / 2 + 1;
    return t;
}

int group_losses_left(const struct raft_view *v)
{
    struct tally t = count(v);

    return t.able - t.quorum;
}

static bool takes_part(const struct raft_view *v)
{
    return v->role == MASTER_FOLLOWER || v->role == MASTER_LEADER;
}

/* Standbys become voters two at a time. */
bool group_is_forming(const struct raft_view *v)
{
    return (int)v->member_count - count(v).voters >= 2 || (v->member_count % 2 == 1 && count(v).voters % 2 == 0);
}

const char *group_health(const struct raft_view *v)
{
    if (v->leader[0] == '\0' || (takes_part(v) && group_losses_left(v) < 0))
        return "down";
    if (!takes_part(v) || !count(v).all_well || group_is_forming(v))
        return "degraded";
    return v->notice_count == 0 && v->trouble[0] == '\0' ? "good" : "degraded";
}

/* ---- findings ---- */

/* 0 if this master is no member. */
static unsigned own_raft_port(const struct raft_view *v)
{
    for (const struct raft_member *m = v->members; m < v->members + v->member_count; m++)
        if (m->self)
            return m->raft_port;
    return 0;
}

static void check_member(const struct raft_view *v, const struct raft_member *m, struct finding *f, struct findings *out)
{
    struct master_name name = master_name(m->address);
    char advice[FINDING_TEXT_MAX] = "";

    if (!m->up) {
        finding_say(f->what, "The master %s has been down since %s.", name.text, phrase_time(m->down_since_s).text);
        if (m->only_listens && own_raft_port(v) != 0) {
            finding_say(f->what, "It is running, but it hangs or cannot connect to the Raft port %u of this master.",
                        own_raft_port(v));
            finding_say(advice, "Check the log and the firewall of %s.", name.text);
        } else {
            finding_say(advice, "Start %s or, if it is running, open its Raft port %u.", name.text, m->raft_port);
        }
        if (v->leader[0] != '\0')
            finding_say(advice, "If it is permanently lost: %s",
                        advice_command("dfs node rm -force -master %s %s", master_name(v->leader).text, name.text).text);
    } else if (m->cannot_write) {
        finding_say(f->what, "The master %s cannot write to its -mdir.", name.text);
        finding_say(advice, "Free some space on %s, or fix its disk. The master then resumes automatically.", name.text);
    } else if (entries_behind(v, m) != 0) {
        finding_say(f->what, "The master %s is %" PRIu64 " log entries behind.", name.text, entries_behind(v, m));
        finding_say(advice, "If %s does not catch up, check its disk and its network.", name.text);
    }
    if (advice[0] != '\0' && takes_part(v))
        finding_advise(out, f, advice);
}

static void say_tolerance(const struct raft_view *v, const struct reporter *reporter)
{
    struct tally t = count(v);
    int left = t.able - t.quorum;

    if (t.up < t.quorum)
        reportf(reporter, "There is no quorum: it needs %d of the %d voters, and has %d.", t.quorum, t.voters, t.up);
    else if (left < 0)
        reportf(reporter, "Too few masters can write: new blobs are rejected once the reserved ids are used up.");
    else if (v->member_count == 1)
        reportf(reporter, "It is the only master: while it is down, %s. With three, any one may fail.",
                majority_loss_effects());
    else if (t.voters == 1)
        reportf(reporter, "Only one master votes: while it is down, %s.", majority_loss_effects());
    else if (left == 0)
        reportf(reporter, "If one more master fails, %s.", majority_loss_effects());
    else
        reportf(reporter, "%d of %d voters are working: any %d of them may fail, and file ids are still assigned.", t.able,
                t.voters, left);
    if (group_is_forming(v))
        reportf(reporter, "Standby masters become voters when they have caught up.");
    else if (v->member_count == 4)
        reportf(reporter, "Four masters tolerate one failure, as three do. With a fifth, any two may fail.");
}

static void advise_recovery(const struct raft_view *v, struct finding *f, struct findings *out)
{
    char advice[FINDING_TEXT_MAX] = "";

    finding_say(advice, "Only if the other masters are permanently lost, restart %s, the survivor with the longest log, with "
                        "-recover (dfs server: -master.recover).", master_name(most_up_to_date(v)->address).text);
    finding_advise(out, f, advice);
}

static bool is_unwell(const struct raft_view *v, const struct raft_member *m)
{
    return !m->up || m->cannot_write || entries_behind(v, m) != 0;
}

/* Whether all problems of the masters are those of one that is silent or lags, or are notices about it. */
static bool has_all_problems(const struct raft_view *v, const struct raft_member *suspect)
{
    for (const struct raft_member *m = v->members; m < v->members + v->member_count; m++)
        if (m != suspect ? is_unwell(v, m) : m->cannot_write)
            return false;
    for (uint32_t i = 0; i < v->notice_count; i++)
        if (strstr(v->notices[i], master_name(suspect->address).text) == NULL)
            return false;
    return v->notice_count > 0 || is_unwell(v, suspect);
}

/* The master whose disk is the only problem of all masters, or NULL.  The first notice is about this master's own disk. */
static const struct raft_member *only_disk_problem(const struct raft_view *v)
{
    const struct raft_member *found = NULL;

    if (v->notice_count > (v->has_disk_notice ? 1 : 0))
        return NULL;
    for (const struct raft_member *m = v->members; m < v->members + v->member_count; m++) {
        bool has_it = (m->up && m->cannot_write) || (m->self && v->has_disk_notice);

        if (has_it ? found != NULL : is_unwell(v, m))
            return NULL;
        if (has_it)
            found = m;
    }
    return found;
}

/* The finding covers all problems of the masters, so it belongs to the event on a host only if that explains them all. */
static void set_origin(const struct raft_view *v, struct finding *f)
{
    const struct raft_member *down = NULL;
    uint32_t problems = v->notice_count;

    for (const struct raft_member *m = v->members; m < v->members + v->member_count; m++) {
        problems += is_unwell(v, m);
        if (f->kind != FINDING_NO_LEADER && has_all_problems(v, m))
            finding_follows_host(f, FAULT_NODE, m->address);
        if (!m->up)
            down = m;
    }
    const struct raft_member *with_bad_disk = only_disk_problem(v);

    if (with_bad_disk != NULL && f->kind != FINDING_NO_LEADER) {
        finding_follows_host(f, f->follows | FAULT_STATE, with_bad_disk->address);
        return;
    }
    if (problems != 1 || f->kind == FINDING_NO_LEADER)
        return;
    if (down != NULL)
        finding_follows_host(f, FAULT_DOWN, down->address);
    else
        finding_follows_host(f, FAULT_CLOCK, v->wrong_clock);
}

/* A notice has the evidence before its first colon, and the advice after it. */
static void say_degraded(const struct raft_view *v, struct finding *f)
{
    const char *end = v->notice_count > 0 ? strstr(v->notices[0], ": ") : NULL;

    finding_say(f->what, "The Raft cluster of the masters is degraded.");
    if (end != NULL)
        finding_say(f->what, "The reason: %.*s.", (int)(end - v->notices[0]), v->notices[0]);
}

static void check_unhealthy(const struct raft_view *v, uint64_t now_s, struct findings *out)
{
    struct finding f = finding_of(v->leader[0] == '\0' ? FINDING_NO_LEADER : FINDING_MASTERS, SEVERITY_AT_RISK, "");
    struct reporter doing = finding_reporter(f.doing, now_s);
    struct tally t = count(v);
    bool no_quorum = takes_part(v) && t.up < t.quorum;

    if (f.kind == FINDING_NO_LEADER) {
        finding_say(f.what, "The masters have had no leader since %s: %s.", phrase_time(v->since_s).text, majority_loss_effects());
        finding_say(f.doing, "Blobs can still be read. Replicas are not counted, so a missing volume may go unreported.");
    }
    if (v->role == MASTER_REMOVED)
        finding_say(f.what, "The master that reports this was removed from the Raft cluster, and may be stopped.");
    /* If masters are down and nothing else is wrong, v->trouble only repeats that. */
    if (v->trouble[0] != '\0' && !(no_quorum && t.able == t.up && v->notice_count == 0))
        finding_advise(out, &f, v->trouble);
    for (uint32_t i = 0; i < v->member_count; i++)
        check_member(v, &v->members[i], &f, out);
    if (takes_part(v))
        say_tolerance(v, &doing);
    if (no_quorum && most_up_to_date(v) != NULL)
        advise_recovery(v, &f, out);
    for (uint32_t i = 0; i < v->notice_count; i++)
        finding_advise(out, &f, v->notices[i]);
    if (f.what[0] == '\0')
        say_degraded(v, &f);
    set_origin(v, &f);
    findings_add(out, &f);
}

static void check_ports(const struct raft_view *v, const struct raft_member *m, struct findings *out)
{
    static const char *const remedies[PORT_STATES] = {
        [PORT_WORKS] = "",
        [PORT_BREAKS] = "Check the log of that master, its certificate, and its limits on CPU time, memory and open files.",
        [PORT_UNREACHABLE] = "Check the firewall of that host, and the address at which the master listens.",
        [PORT_SILENT] = "Check the log of that master and its limit on open files. If it hangs, restart it.",
        [PORT_DROPS_LARGE] = "Check the MTU of that host, and of its switch port.",
    };
    struct master_name name = master_name(m->address);
    struct finding f = finding_of(FINDING_UNREACHABLE, SEVERITY_AT_RISK, name.text);

    finding_say(f.what, "The master %s fails the checks of the other masters: %s.", name.text, port_faults_text(m, m->ports).text);
    if (member_leads(v, m))
        finding_say(f.doing, "It hands leadership over as soon as another master passes its checks.");
    else
        finding_say(f.doing, "Leadership is not transferred to it until it passes them again.");
    finding_say(f.advice, "%s", remedies[max_u64(m->ports.http, m->ports.grpc)]);
    findings_add(out, &f);
}

/* A master that is down may be the preferred one. */
static void check_leader_preference(const struct raft_view *v, struct findings *out)
{
    struct finding f = finding_of(FINDING_MASTERS, SEVERITY_FINE, "");
    const struct raft_member *end = v->members + v->member_count;
    bool is_wanted = false;

    for (const struct raft_member *m = v->members; m < end; m++) {
        if (!m->up || (m->voter && m->leader_preference == LEADER_PREFERRED_HERE))
            return;
        is_wanted |= m->leader_preference != LEADER_PREFERRED_NOWHERE;
    }
    if (!is_wanted)
        return;
    finding_say(f.what, "-leaderDataCenter has no effect, because no voting master has its own data center as that option.");
    for (const struct raft_member *m = v->members; m < end; m++) {
        if (m->data_center[0] != '\0')
            finding_say(f.what, "%s is in '%s'.", master_name(m->address).text, m->data_center);
        else
            finding_say(f.what, "%s has no -dataCenter.", master_name(m->address).text);
    }
    finding_say(f.advice, "Give all masters the same -leaderDataCenter, which names the data center of a voter.");
    findings_add(out, &f);
}

void raft_check(const struct raft_view *v, uint64_t now_s, struct findings *out)
{
    struct finding pair = finding_of(FINDING_MASTERS, SEVERITY_FINE, "");

    for (const struct raft_member *m = v->members; m < v->members + v->member_count; m++)
        if (!ports_work(m->ports))
            check_ports(v, m, out);
    if (strcmp(group_health(v), "good") != 0)
        check_unhealthy(v, now_s, out);
    check_leader_preference(v, out);
    if (v->member_count != 2 || !takes_part(v))
        return;
    finding_say(pair.what, "There are two masters, and they cannot take over from each other.");
    finding_say(pair.advice, "Start a third on an empty directory, with %s. Then any one may fail.",
                keyring_is_generated() ? "-join and a token from `dfs token new master`" : "the same -master.peers on all");
    findings_add(out, &pair);
}

void raft_say_summary(const struct raft_view *v, const struct reporter *reporter)
{
    if (v->leader[0] != '\0')
        reportf(reporter, "%s has been the leader %s.", master_name(v->leader).text, phrase_since(reporter, v->since_s).text);
    if (strcmp(group_health(v), "good") == 0)
        say_tolerance(v, reporter);
}
