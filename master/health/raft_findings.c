/* From the view of the group to sentences. */
#include "master/health/raft_findings.h"

#include <inttypes.h>
#include <string.h>

#include "net/health/advice.h"
#include "net/text/reporter.h"

/* ---- members ---- */

struct master_name master_name(const char *address)
{
    struct master_name name = {""};
    struct addr a;

    if (addr_parse(bytes_str(address), &a) == 0)
        addr_format(&a, name.text);
    return name;
}

const struct raft_member *member_named(const struct raft_view *v, const char *address)
{
    struct master_name name = master_name(address);

    for (uint32_t i = 0; i < v->member_count; i++)
        if (strcmp(master_name(v->members[i].address).text, name.text) == 0)
            return &v->members[i];
    return NULL;
}

bool member_leads(const struct raft_view *v, const struct raft_member *m)
{
    return m->voter && strcmp(m->address, v->leader) == 0;
}

/* Of those that are up, the first with the longest log; NULL when none is. */
static const struct raft_member *foremost(const struct raft_view *v)
{
    const struct raft_member *best = NULL;

    for (uint32_t i = 0; i < v->member_count; i++)
        if (v->members[i].up && (best == NULL || v->members[i].last_index > best->last_index))
            best = &v->members[i];
    return best;
}

static uint64_t entries_behind(const struct raft_view *v, const struct raft_member *m)
{
    const struct raft_member *best = foremost(v);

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

/* ---- the group ---- */

struct tally {
    int voters, up, able; /* up, able: of the voters */
    int majority;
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
    t.majority = t.voters / 2 + 1;
    return t;
}

int group_losses_left(const struct raft_view *v)
{
    struct tally t = count(v);

    return t.able - t.majority;
}

static bool takes_part(const struct raft_view *v)
{
    return v->role == MASTER_FOLLOWER || v->role == MASTER_LEADER;
}

/* Standbys become voters two at a time. */
static bool is_forming(const struct raft_view *v)
{
    return (int)v->member_count - count(v).voters >= 2 || (v->member_count % 2 == 1 && count(v).voters % 2 == 0);
}

const char *group_health(const struct raft_view *v)
{
    if (v->leader[0] == '\0' || (takes_part(v) && group_losses_left(v) < 0))
        return "down";
    if (!takes_part(v) || !count(v).all_well || is_forming(v))
        return "degraded";
    return v->notice_count == 0 && v->trouble[0] == '\0' ? "good" : "degraded";
}

/* ---- sentences ---- */

static void say_member(const struct raft_view *v, const struct reporter *s, const struct raft_member *m)
{
    struct master_name name = master_name(m->address);

    if (!m->up && v->leader[0] != '\0')
        reportf(s, "%s has been down %s. Start it again or, if it is running, open its Raft port %u; if it is gone for good: %s",
                name.text, phrase_since(s, m->down_since_s).text, m->raft_port,
                advice_command("dfs cluster remove -master %s %s", master_name(v->leader).text, name.text).text);
    else if (!m->up)
        reportf(s, "%s has been down %s.", name.text, phrase_since(s, m->down_since_s).text);
    else if (m->cannot_write)
        reportf(s, "%s cannot write to its -mdir. Make room there or mend the disk; it goes on by itself.", name.text);
    else if (entries_behind(v, m) != 0)
        reportf(s, "%s is %" PRIu64 " entries behind. If that lasts, look at its disk and its network.", name.text,
                entries_behind(v, m));
}

static void say_no_majority(const struct raft_view *v, const struct reporter *s, struct tally t, bool cause_told)
{
    const struct raft_member *best = foremost(v), *down = NULL;

    for (uint32_t i = 0; down == NULL && i < v->member_count; i++)
        if (v->members[i].voter && !v->members[i].up)
            down = &v->members[i];
    if (!cause_told && down != NULL)
        reportf(s,
                "There is no majority: %d of %d voters up, %d needed. Start the others or, if they are running, open their Raft "
                "ports (%u for %s).",
                t.up, t.voters, t.majority, down->raft_port, master_name(down->address).text);
    if (best != NULL)
        reportf(s,
                "Only if the others are lost for good: restart %s, the survivor with the longest log, with -recover (dfs server: "
                "-master.recover).",
                master_name(best->address).text);
}

static void say_margin(const struct raft_view *v, const struct reporter *s)
{
    struct tally t = count(v);
    int left = t.able - t.majority;

    if (t.up < t.majority)
        say_no_majority(v, s, t, v->trouble[0] != '\0');
    else if (left < 0)
        reportf(s, "Too few masters can write: new files are refused once the ids at hand are used up.");
    else if (v->member_count == 1)
        reportf(s, "It is the only master: while it is down, no new file gets an id. Of three (-master.peers) any one may fail.");
    else if (t.voters == 1)
        reportf(s, "Only one master votes: while it is down, no new file gets an id; files can still be read.");
    else if (left == 0)
        reportf(s, "If one more master fails, no new file gets an id; files can still be read.");
    else
        reportf(s, "%d of %d voters are at work: any %d of them may fail, and writing goes on.", t.able, t.voters, left);
}

static void say_size(const struct raft_view *v, const struct reporter *s)
{
    if (is_forming(v))
        reportf(s, "Masters that stand by get their votes when they have caught up.");
    else if (v->member_count == 2)
        reportf(s, "Two masters cannot take over from each other. With a third, any one may fail.");
    else if (v->member_count == 4)
        reportf(s, "Four masters bear one loss, as three do. With a fifth, any two may fail.");
}

static void say_leader(const struct raft_view *v, const struct reporter *s)
{
    if (v->leader[0] != '\0')
        reportf(s, "%s leads, %s.", master_name(v->leader).text, phrase_since(s, v->since_s).text);
    else
        reportf(s, "No master leads, %s: files can be read, but no new one gets an id.", phrase_since(s, v->since_s).text);
}

static void say_details(const struct raft_view *v, const struct reporter *s)
{
    if (v->trouble[0] != '\0')
        reportf(s, "Trouble: %s", v->trouble);
    if (v->role == MASTER_REMOVED)
        reportf(s, "The master that says this was removed from the group, and may be stopped.");
    if (takes_part(v)) {
        for (uint32_t i = 0; i < v->member_count; i++)
            say_member(v, s, &v->members[i]);
        say_margin(v, s);
        say_size(v, s);
    }
    for (uint32_t i = 0; i < v->notice_count; i++)
        reportf(s, "Notice: %s", v->notices[i]);
}

void group_say_remedy(const struct raft_view *v, const struct reporter *s)
{
    struct tally t = count(v);

    if (takes_part(v) && t.up < t.majority && t.able == t.up && v->notice_count == 0)
        say_no_majority(v, s, t, false);
    else
        say_details(v, s);
}

void group_words(const struct raft_view *v, uint64_t now_s, void (*say)(void *arg, const char *text), void *arg)
{
    struct reporter s = {now_s, say, arg};

    say_leader(v, &s);
    say_details(v, &s);
}
