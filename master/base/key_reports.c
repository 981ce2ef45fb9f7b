/* The table of reports, the choice of the S3 gateways' key, and the findings. */
#include "master/base/key_reports.h"

#include <sodium.h>
#include <stdio.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/health/security.h"
#include "net/http/http_util.h"

#define LIFE_MS     7000u  /* three reports */
#define WARM_UP_MS  3000u  /* all daemons have reported by then */
#define PATIENCE_MS 12000u /* a changed key file has reached all daemons by then */

static struct key_report *next_current(const struct key_reports *all, const struct key_report *after, uint64_t now_ms)
{
    struct key_report *r = id_table_next(&all->table, after != NULL ? after->hash : 0);

    while (r != NULL && now_ms - r->heard_ms > LIFE_MS)
        r = id_table_next(&all->table, r->hash);
    return r;
}

#define FOREACH_REPORT(r, all, now_ms)                                                                                             \
    for (struct key_report * (r) = next_current(all, NULL, now_ms); (r) != NULL; (r) = next_current(all, r, now_ms))

const struct key_report *key_reports_next(const struct key_reports *all, const struct key_report *r, uint64_t now_ms)
{
    return next_current(all, r, now_ms);
}

static uint32_t hash_of(const char *name)
{
    return (uint32_t)max_u64(crc32c(0, name, strlen(name)), 1);
}

const struct key_report *key_reports_find(const struct key_reports *all, const char *name, uint64_t now_ms)
{
    const struct key_report *r = id_table_find(&all->table, hash_of(name));

    return r != NULL && now_ms - r->heard_ms <= LIFE_MS ? r : NULL;
}

/* ---- the cluster key ---- */

static uint32_t count_shared_keys(const struct key_report *r)
{
    char id[KEYRING_ID_TEXT];
    uint32_t shared = 0;

    for (uint32_t i = 0; i < keyring_count(); i++)
        shared += strstr(r->cluster_ids, keyring_id(i, id)) != NULL;
    return shared;
}

/* The leader rotates a generated key itself, and knows who has it. */
static bool has_comparable_keys(const struct key_report *r)
{
    return r->cluster_ids[0] != '\0' && keyring_count() != 0 && !keyring_is_generated();
}

static bool cluster_keys_differ(const struct key_report *r)
{
    uint32_t count = (uint32_t)(strlen(r->cluster_ids) + 1) / KEYRING_ID_TEXT;

    return has_comparable_keys(r) && (count_shared_keys(r) != count || count != keyring_count());
}

static bool is_cut_off(const struct key_report *r)
{
    return has_comparable_keys(r) && count_shared_keys(r) == 0;
}

void key_reports_note_rejection(struct key_reports *all, uint64_t now_ms)
{
    FOREACH_REPORT (r, all, now_ms)
        if (is_cut_off(r))
            r->heard_ms = now_ms;
}

/* ---- the keys of SSE-S3 ---- */

static bool has_s3_key(const struct key_report *r, uint64_t id)
{
    for (uint32_t i = 0; i < r->s3_count; i++)
        if (r->s3_ids[i] == id)
            return true;
    return false;
}

static bool is_older(const struct key_report *a, const struct key_report *b)
{
    return a->uptime_ms + b->heard_ms > b->uptime_ms + a->heard_ms;
}

static uint32_t count_votes(const struct key_reports *all, uint64_t id, uint64_t now_ms)
{
    uint32_t votes = 0;

    FOREACH_REPORT (r, all, now_ms)
        votes += r->has_s3 && r->s3_ids[0] == id;
    return votes;
}

/* The oldest of the gateways that have the most common first key, which may be none. */
static const struct key_report *find_usual(const struct key_reports *all, const struct key_report *usual, uint64_t now_ms)
{
    uint32_t most = count_votes(all, usual->s3_ids[0], now_ms);

    FOREACH_REPORT (r, all, now_ms) {
        if (!r->has_s3)
            continue;
        uint32_t votes = usual->s3_ids[0] == r->s3_ids[0] ? most : count_votes(all, r->s3_ids[0], now_ms);

        if (votes > most || (votes == most && is_older(r, usual))) {
            usual = r;
            most = votes;
        }
    }
    return usual;
}

/* While SSE-S3 is being turned on, the gateways without any key are those that wait for their restart. */
static bool is_outlier(const struct key_report *r, const struct key_report *usual)
{
    return usual->s3_count != 0 && !has_s3_key(r, usual->s3_ids[0]) && (r->s3_count != 0 || !is_older(r, usual));
}

static bool s3_keys_differ(const struct key_report *r, const struct key_report *usual)
{
    bool differs = r->s3_count != usual->s3_count;

    for (uint32_t i = 0; i < r->s3_count; i++)
        differs |= !has_s3_key(usual, r->s3_ids[i]);
    return differs;
}

/* One wrong gateway must not stop the encryption of the others. */
static bool all_have(const struct key_reports *all, const struct key_report *usual, uint64_t id, uint64_t now_ms)
{
    FOREACH_REPORT (r, all, now_ms)
        if (r->has_s3 && !has_s3_key(r, id) && !is_outlier(r, usual))
            return false;
    return true;
}

/* Returns whether its keys differ from the usual ones. */
static bool judge_s3(const struct key_reports *all, struct key_report *r, uint64_t now_ms, char verdict[16])
{
    const struct key_report *usual = find_usual(all, r, now_ms);
    uint32_t index = 0;

    while (index < r->s3_count && !all_have(all, usual, r->s3_ids[index], now_ms))
        index++;
    r->is_s3_outlier = is_outlier(r, usual);
    if (r->is_s3_outlier)
        snprintf(verdict, 16, "outlier");
    else if (index != 0 || now_ms - all->began_ms >= WARM_UP_MS)
        snprintf(verdict, 16, "%u", index);
    return s3_keys_differ(r, usual);
}

/* ---- reports ---- */

static int parse(const struct http_params *params, struct key_report *r)
{
    struct bytes s3 = http_params_get(params, "s3");
    size_t n = 0;

    label_text(http_params_get(params, "name"), r->name, sizeof r->name);
    label_text(http_params_get(params, "obstacle"), r->obstacle, sizeof r->obstacle);
    label_text(http_params_get(params, "keys"), r->cluster_ids, sizeof r->cluster_ids);
    if (s3.n != 0 && sodium_hex2bin((uint8_t *)r->s3_ids, sizeof r->s3_ids, s3.p, s3.n, NULL, &n, NULL) != 0)
        return DFS_EINVAL;
    r->is_master = http_params_get(params, "master").n != 0;
    r->has_s3 = s3.p != NULL;
    r->s3_count = (uint32_t)(n / sizeof r->s3_ids[0]);
    r->hash = hash_of(r->name);
    return r->name[0] == '\0' ? DFS_EINVAL : http_params_u64(params, "uptimeMs", 0, &r->uptime_ms);
}

static void prune(struct key_reports *all, uint64_t now_ms)
{
    all->pruned_ms = now_ms;
    for (const struct key_report *r = id_table_next(&all->table, 0); r != NULL;) {
        uint32_t hash = r->hash;

        if (now_ms - r->heard_ms > LIFE_MS)
            id_table_remove(&all->table, hash);
        r = id_table_next(&all->table, hash);
    }
}

int key_reports_take(struct key_reports *all, const struct http_params *params, uint64_t now_ms, char verdict[16])
{
    struct key_report report = {.heard_ms = now_ms};

    verdict[0] = '\0';
    if (parse(params, &report) != 0)
        return DFS_EINVAL;
    if (now_ms - all->pruned_ms > LIFE_MS)
        prune(all, now_ms);
    if (all->table.count == 0)
        all->began_ms = now_ms;
    struct key_report *r = id_table_get(&all->table, report.hash, sizeof *r);

    if (r == NULL)
        return DFS_ENOMEM;
    uint64_t since_ms = r->differs_since_ms != 0 ? r->differs_since_ms : now_ms;

    *r = report;
    if ((r->has_s3 && judge_s3(all, r, now_ms, verdict)) || cluster_keys_differ(r))
        r->differs_since_ms = since_ms;
    return 0;
}

/* ---- findings ---- */

enum key_fault key_report_fault(const struct key_report *r)
{
    if (is_cut_off(r))
        return KEY_FAULT_CLUSTER_KEY;
    return r->obstacle[0] != '\0' ? KEY_FAULT_RESTART : r->is_s3_outlier ? KEY_FAULT_S3_KEY : KEY_FAULT_NONE;
}

const char *key_fault_words(enum key_fault fault)
{
    static const char *const words[] = {NULL, "cannot restart", "wrong cluster key", "wrong S3 key file"};

    return words[fault];
}

struct finding key_report_finding(const struct key_report *r)
{
    struct finding f = finding_of(FINDING_SECURITY, SEVERITY_AT_RISK, r->name);
    char id[KEYRING_ID_TEXT];

    if (key_report_fault(r) == KEY_FAULT_RESTART) {
        security_say_obstacle(&f, r->obstacle);
    } else if (key_report_fault(r) == KEY_FAULT_CLUSTER_KEY) {
        finding_say(f.what, "%s is rejected, because it has the cluster key %s, and the leader has %s.", r->name, r->cluster_ids,
                    keyring_id(0, id));
        finding_say(f.advice, "Give it the leader's key file, and send it SIGHUP.");
    } else {
        finding_say(f.what, "The S3 gateway of %s lacks the key with which the others encrypt, so it is not ready.", r->name);
        finding_say(f.advice, "Give all gateways the same -s3.keyFile, and restart those whose file has changed. Keep every key "
                              "that has been in use.");
    }
    return f;
}

void key_reports_check(const struct key_reports *all, uint64_t now_ms, struct findings *out)
{
    struct finding note = finding_of(FINDING_SECURITY, SEVERITY_FINE, "");
    const struct key_report *example = NULL;
    uint32_t count = 0;

    FOREACH_REPORT (r, all, now_ms) {
        enum key_fault fault = key_report_fault(r);
        const struct finding *own = fault == KEY_FAULT_RESTART ? findings_find(out, FINDING_SECURITY, r->name) : NULL;

        if (fault != KEY_FAULT_NONE && (own == NULL || own->severity == SEVERITY_FINE)) {
            struct finding f = key_report_finding(r);

            findings_add(out, &f);
        }
        if (fault == KEY_FAULT_NONE && r->differs_since_ms != 0 && now_ms - r->differs_since_ms >= PATIENCE_MS && count++ == 0)
            example = r;
    }
    if (example == NULL)
        return;
    finding_say(note.what, "The keys of %s differ: %s has %s.", phrase_count(count, "daemon", "daemons").text, example->name,
                cluster_keys_differ(example) ? "other cluster keys than the leader" : "another -s3.keyFile than most gateways");
    finding_say(note.advice, "In a rotation, finish this step on all daemons before you take the next.");
    findings_add(out, &note);
}
