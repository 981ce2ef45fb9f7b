/* Findings about the replicas of volumes, from the counts of the repair planner. */
#include "master/health/cluster_findings.h"

#include <string.h>

#include "master/heartbeat/shrunken_volumes.h"
#include "master/sets/node_health.h"
#include "net/health/advice.h"
#include "net/health/events.h"

static void say_count(char *text, uint64_t n, const char *one, const char *many, const char *rest)
{
    if (n > 0)
        finding_say(text, "%s %s.", phrase_count(n, one, many).text, rest);
}

/* What an example says after "Volume 7" or "Volume 7 (2.0 GiB)". */
static const char *without_volume(const char *text)
{
    if (strncmp(text, "Volume ", strlen("Volume ")) != 0)
        return text;
    text += strlen("Volume ");
    text += strspn(text, "0123456789");
    return strncmp(text, " (", 2) == 0 && strchr(text, ')') != NULL ? strchr(text, ')') : text;
}

static void advise(const struct cluster_check *check, struct finding *f, const struct stats_examples *examples)
{
    for (uint32_t i = 0; i < examples->count; i++) {
        uint32_t same = 0;

        while (strcmp(without_volume(examples->first[same]), without_volume(examples->first[i])) != 0)
            same++;
        if (same == i)
            finding_advise(check->out, f, examples->first[i]);
    }
}

/* What the planner is doing, what it is waiting for, and what it cannot do. */
static void say_repair(const struct cluster_check *check, struct finding *f)
{
    const struct repair_stats *c = check->stats;
    const char *verb = c->with[TRAIT_UNDER_REPLICATED] > 0 ? "rebuilt" : "moved";

    if (c->locked && !repair_stats_settled(c))
        finding_say(f->doing, "No replica is created or quarantined while %s holds the lock of `weed shell`.", c->locked_by);
    if (c->with[TRAIT_WAITING] > 0 && c->mass_failure_servers > 0)
        finding_say(f->doing, "%u servers went down together, so for an hour only volumes with one replica left are repaired.",
                    c->mass_failure_servers);
    if (c->with[TRAIT_WAITING] > 0)
        finding_say(f->doing, "The repair of %s starts in %s, if still needed and a suitable server exists. To start it now: %s",
                    phrase_count(c->with[TRAIT_WAITING], "volume", "volumes").text,
                    phrase_span(c->due_s - min_u64(c->due_s, check->now_s)).text,
                    advice_command("dfs cluster repair -now -master %s", c->master).text);
    if (c->with[TRAIT_BACKFILLING] > 0 && c->bytes_per_s > 0)
        finding_say(f->doing, "Replicas are being %s at %s/s, with about %s left.", verb, phrase_bytes(c->bytes_per_s).text,
                    phrase_span(c->left_bytes / c->bytes_per_s + 1).text);
    else if (c->with[TRAIT_BACKFILLING] > 0)
        finding_say(f->doing, "Replicas are being %s, with at most %s left.", verb, phrase_bytes(c->left_bytes).text);
    say_count(f->what, c->with[TRAIT_BLOCKED], "volume needs", "volumes need", "an operator");
    advise(check, f, &c->blocked);
}

static void check_unavailable(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_UNREADABLE, SEVERITY_UNREADABLE, "");

    if (check->stats->with[TRAIT_UNAVAILABLE] == 0)
        return;
    say_count(f.what, check->stats->with[TRAIT_UNAVAILABLE], "volume", "volumes",
              "cannot be read: no online server has a current replica");
    advise(check, &f, &check->stats->unavailable);
    findings_add(check->out, &f);
}

/* Only a note: the volume servers' own findings carry the severity. */
static void check_corrupt(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_CORRUPT, SEVERITY_FINE, "");

    if (check->stats->corrupt_records == 0 || check->out->of_kind[FINDING_CORRUPT] > 0)
        return;
    say_count(f.what, check->stats->corrupt_records, "record is", "records are", "corrupt, and not repaired yet");
    for (uint32_t i = 0; i < check->stats->corrupt.count; i++)
        finding_say(f.what, "%s", check->stats->corrupt.first[i]);
    findings_add(check->out, &f);
}

static void say_offline(const struct stats_servers *offline, char *text)
{
    uint32_t named = (uint32_t)min_u64(offline->count, STATS_SERVERS_MAX);

    for (const struct stats_server *s = offline->first; s < offline->first + named; s++)
        finding_say(text, "%s on %s %s been offline since %s.", phrase_count(s->volumes, "replica", "replicas").text, s->url,
                    s->volumes == 1 ? "has" : "have", phrase_time(s->since_s).text);
    say_count(text, offline->count - named, "more server is", "more servers are", "offline");
}

static void check_under_replicated(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_UNDER_REPLICATED, SEVERITY_AT_RISK, "");
    uint32_t volumes = check->stats != NULL ? check->stats->with[TRAIT_UNDER_REPLICATED] : check->files->under_replicated_volumes;

    if (volumes == 0)
        return;
    if (check->files->under_replicated.needles > 0)
        finding_say(f.what, "%s with %s %s under-replicated.", phrase_count(volumes, "volume", "volumes").text,
                    data_share_phrase(&check->files->under_replicated, check->files).text, volumes == 1 ? "is" : "are");
    else
        say_count(f.what, volumes, "volume is", "volumes are", "under-replicated");
    if (check->stats != NULL) {
        say_repair(check, &f);
        say_offline(&check->stats->absent, f.what);
    } else {
        finding_say(f.doing, "Replicas are rebuilt once two volume servers are online and the leader has counted the replicas.");
    }
    findings_add(check->out, &f);
}

static void check_degraded(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_DEGRADED, SEVERITY_AT_RISK, "");
    uint32_t degraded = check->stats->with[TRAIT_DEGRADED], others = check->stats->with[TRAIT_UNDER_REPLICATED] - degraded;

    if (degraded == 0)
        return;
    finding_say(f.what, "%s degraded but writable: with -minReplicas %s, writes continue on the remaining replicas.",
                phrase_count(degraded, "volume is", "volumes are").text, min_replicas_name(check->stats->min_replicas));
    say_count(f.what, others, "other under-replicated volume accepts", "other under-replicated volumes accept", "no new blobs");
    finding_say(f.doing, "The missing replicas catch up when their servers return, or are rebuilt elsewhere.");
    finding_say(f.advice, "Stop no other volume server until then.");
    findings_add(check->out, &f);
}

static void check_consistency(const struct cluster_check *check)
{
    const uint32_t *with = check->stats->with;
    struct finding f = finding_of(FINDING_STALE, with[TRAIT_INCONSISTENT] > 0 ? SEVERITY_AT_RISK : SEVERITY_FINE, "");

    if (with[TRAIT_INCONSISTENT] == 0)
        f.follows = FAULT_REPLICAS;
    say_count(f.what, with[TRAIT_INCONSISTENT], "volume has", "volumes have", "inconsistent replicas, which are being repaired");
    say_count(f.what, with[TRAIT_UNVERIFIED], "volume has", "volumes have", "a replica that has not been verified yet");
    if (f.what[0] != '\0')
        findings_add(check->out, &f);
}

/* While volumes are under-replicated, their finding reports the work of the planner. */
static void check_placement(const struct cluster_check *check)
{
    const struct repair_stats *c = check->stats;
    bool repairing = c->with[TRAIT_UNDER_REPLICATED] > 0;
    bool wrong = (!repairing && c->with[TRAIT_BLOCKED] > 0) || c->with[TRAIT_MISPLACED] > 0 || c->doubled.count > 0;
    struct finding f = finding_of(FINDING_PLACEMENT, wrong ? SEVERITY_AT_RISK : SEVERITY_FINE, "");
    struct reporter what = finding_reporter(f.what, check->now_s);

    say_count(f.what, c->with[TRAIT_MISPLACED], "volume has", "volumes have", "a misplaced replica");
    say_count(f.what, c->with[TRAIT_OVER_REPLICATED], "volume is", "volumes are",
              "over-replicated, counting stale and offline replicas");
    say_count(f.what, c->balance_moves, "move remains", "moves remain", "in the balance");
    for (uint32_t i = 0; i < c->drained.count && i < STATS_SERVERS_MAX; i++)
        repair_stats_say_drain(&c->drained.first[i], &what);
    if (c->doubled.count > 0)
        finding_say(f.what, "A server has a duplicate replica.");
    advise(check, &f, &c->doubled);
    if (!repairing && (f.what[0] != '\0' || c->with[TRAIT_CONVERTING] == 0 || c->with[TRAIT_BLOCKED] + c->with[TRAIT_WAITING] > 0))
        say_repair(check, &f);
    if (f.what[0] == '\0' && f.doing[0] != '\0')
        finding_say(f.what, "Changes to replica sets are pending.");
    if (f.what[0] != '\0')
        findings_add(check->out, &f);
}

/* Every volume keeps the replicas of its old replication until it has those of the new one, so this is normally a note. */
static void check_conversions(const struct cluster_check *check)
{
    const struct stats_conversions *c = &check->stats->conversions;
    struct finding f = finding_of(FINDING_CONVERSION, c->at_risk ? SEVERITY_AT_RISK : SEVERITY_FINE, "");

    if (c->collections == 0)
        return;
    for (uint32_t i = 0; i < c->left.count; i++)
        finding_say(f.what, "%s", c->left.first[i]);
    say_count(f.what, c->collections - c->left.count, "more collection is", "more collections are", "being converted");
    finding_say(f.doing, "Each volume stays in use, with its old replication, until it has the replicas that the policy asks for.");
    advise(check, &f, &c->waits);
    findings_add(check->out, &f);
}

static void check_balance(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_PLACEMENT, SEVERITY_FINE, "");

    if (check->stats->balance_pause != NULL) {
        finding_say(f.what, "The balance is paused, because %s.", check->stats->balance_pause);
        finding_say(f.doing, "It continues by itself.");
    } else if (check->stats->advises_balance) {
        finding_say(f.what, "The servers or their disks are unevenly full, and automatic balancing is off.");
        finding_say(f.advice, "To turn it on: %s", advice_command("dfs balance -auto on -master %s", check->stats->master).text);
    } else if (check->stats->is_balance_unset) {
        finding_say(f.what, "Automatic balancing is off, because nobody has turned it on for this cluster.");
        finding_say(f.advice, "To turn it on, or with -auto off to end this note: %s",
                    advice_command("dfs balance -auto on -master %s", check->stats->master).text);
    }
    if (f.what[0] != '\0')
        findings_add(check->out, &f);
}

static void check_expected_back(const struct cluster_check *check)
{
    const struct stats_server *s = &check->stats->expected;
    struct finding f = finding_of(FINDING_PLACEMENT, SEVERITY_FINE, "");

    if (s->volumes == 0)
        return;
    const struct data_node *n = topology_node_at(check->monitor->topology, bytes_str(s->url));
    bool lacks_dir = n != NULL && node_health_may_lack_dir(check->monitor->loop, check->monitor->topology, n);

    finding_follows_server(&f, FAULT_DOWN | FAULT_REPLICAS | FAULT_NODE, s->url);
    finding_say(f.what, "%s tombstones and expired blobs until %s%s is back and its replicas are verified.",
                phrase_count(s->volumes, "volume keeps", "volumes keep").text, lacks_dir ? "a data directory of " : "", s->url);
    if (!lacks_dir && (n == NULL || !n->up))
        finding_say(f.advice, "Start that server. If it is permanently lost: %s",
                    advice_command("dfs node rm -force -master %s %s", check->stats->master, s->url).text);
    findings_add(check->out, &f);
}

void check_shrunken_replicas(const struct cluster_check *check)
{
    struct finding f = finding_of(FINDING_BROKEN, SEVERITY_AT_RISK, "");
    struct shrunken_doubts d;

    shrunken_volumes_count_doubts(check->monitor->heartbeats, &d);
    if (d.count == 0)
        return;
    const struct data_node *n = topology_node_at(check->monitor->topology, bytes_str(d.awaited_server));

    finding_follows_server(&f, FAULT_DOWN | FAULT_REPLICAS | FAULT_NODE, d.awaited_server);
    finding_say(f.what, "Volume %u on %s has returned without its latest writes, which an offline replica on %s may still have.",
                d.volume_id, d.server, d.awaited_server);
    if (d.count > 1)
        finding_say(f.what, "The same is true of %s.", phrase_count(d.count - 1, "other replica", "other replicas").text);
    finding_say(f.doing, "Reads miss those writes until that replica is back.");
    if (n != NULL && n->up)
        finding_say(f.advice, "Mount or repair its disk. If that is lost, replace it.");
    else
        finding_say(f.advice, "Start that server. If it is permanently lost: %s",
                    advice_command("dfs node rm -force -master %s %s", check->monitor->self->address, d.awaited_server).text);
    findings_add(check->out, &f);
}

void check_replicas(const struct cluster_check *check)
{
    check_under_replicated(check);
    if (check->stats == NULL)
        return;
    check_degraded(check);
    check_unavailable(check);
    check_corrupt(check);
    check_consistency(check);
    check_placement(check);
    check_balance(check);
    check_conversions(check);
    check_expected_back(check);
}
