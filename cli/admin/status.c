/* dfs status: prints the findings of the best-informed master. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/admin/survey.h"
#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/client/survey_rejection.h"
#include "net/client/waiting_response.h"
#include "net/health/advice.h"
#include "net/health/certificate.h"
#include "net/health/events.h"
#include "net/health/findings_format.h"
#include "net/health/impact.h"
#include "net/sys/clock.h"
#include "net/text/json_print.h"

#define WATCH_EVERY_MS 2000u
/* What another master adds to a report of problems is not worth a long wait, and that master may be the faulty one. */
#define ADDITION_MS 1500u

struct report {
    struct findings now, before, other;
    char source[ADDR_TEXT_MAX]; /* the master that sent `now`; "": none did */
};

/* ---- fetching ---- */

static int fetch_from(const struct addr *at, const char *target, uint32_t timeout_ms, struct findings *out)
{
    struct sync_request request = {.addr = at, .method = HTTP_GET, .target = target};
    char error[SYNC_ERROR_MAX];
    struct sync_client *client;
    struct sync_answer a;
    int rc = sync_client_new(NULL, timeout_ms, false, &client, error);

    if (rc != 0)
        return rc;
    rc = sync_call(client, &request, &a);
    if (rc == 0) {
        rc = findings_parse(bytes_of(a.body, a.body_n), clock_wall_s(), out);
        sync_answer_release(&a);
    }
    sync_client_free(client);
    return rc;
}

static int fetch(const struct surveyed *m, uint32_t timeout_ms, struct findings *out)
{
    return fetch_from(&m->at, "/cluster/health", timeout_ms, out);
}

/* Adds what `best` cannot know: only m itself knows when its certificate expires, or that it would not start again. */
static void add_own_findings(const struct tool_options *o, const struct surveyed *m, struct report *l)
{
    bool was_fine = l->now.verdict == SEVERITY_FINE;
    uint32_t timeout_ms = was_fine ? o->status_timeout_ms : (uint32_t)min_u64(o->status_timeout_ms, ADDITION_MS);
    bool has_key = json_integer_value(json_object_get(json_object_get(m->status, "Security"), "ClusterKeys")) > 0;

    if ((json_object_get(m->status, "Tls") == NULL && !has_key) || fetch(m, timeout_ms, &l->other) != 0)
        return;
    for (const struct finding *f = l->other.list; f < l->other.list + l->other.count; f++)
        if ((f->kind == FINDING_CERTIFICATE || (f->kind == FINDING_SECURITY && f->severity != SEVERITY_FINE)) &&
            findings_find(&l->now, f->kind, f->server) == NULL)
            findings_add(&l->now, f);
    if (was_fine && l->now.verdict != SEVERITY_FINE)
        memcpy(l->now.summary, l->other.summary, sizeof l->now.summary);
}

/* Such a master cannot report that itself.  Returns the finding in the list, or NULL. */
static const struct finding *add_expiry(const struct surveyed *m, enum severity severity, struct findings *all)
{
    struct finding f = finding_of(FINDING_CERTIFICATE, severity, m->name);

    if (!m->is_expired || findings_find(all, f.kind, f.server) != NULL)
        return NULL;
    f.faults = FAULT_EXPIRED;
    f.since_s = min_u64(m->expired_s, clock_wall_s());
    finding_say(f.what, "The certificate of %s has expired: new connections fail.", m->name);
    finding_say(f.advice, CERTIFICATE_ADVICE " If it should still be valid, check the clock of this host.");
    findings_add(all, &f);
    return findings_find(all, f.kind, f.server);
}

/* Merges what the other masters know into the events of `best`. */
static void add_other_masters(const struct tool_options *o, const struct survey *s, const struct surveyed *best, struct report *l)
{
    bool has_expiry = false;

    for (const struct surveyed *m = s->masters; m < s->masters + s->count; m++) {
        if (m != best)
            add_own_findings(o, m, l);
        has_expiry |= add_expiry(m, SEVERITY_AT_RISK, &l->now) != NULL;
    }
    if (l->now.of_kind[FINDING_CERTIFICATE] > 0)
        findings_group(&l->now);
    if (has_expiry)
        findings_summarize(&l->now, "");
}

static uint16_t waiting_port_of(const struct surveyed *m)
{
    return waiting_response_port(bytes_of(m->response, m->response_bytes));
}

static const struct surveyed *find_waiting_master(const struct survey *s)
{
    for (const struct surveyed *m = s->masters; m < s->masters + s->count; m++)
        if (waiting_port_of(m) != 0)
            return m;
    return NULL;
}

/* The volume server in the process of a waiting master reports the directory. */
static void add_causes_of_wait(const struct tool_options *o, const struct surveyed *m, struct report *l)
{
    struct addr server = m->at;

    server.role = ADDR_OF_VOLUME_SERVER;
    server.port = waiting_port_of(m);
    if (server.port == 0 || fetch_from(&server, "/health", o->status_timeout_ms, &l->other) != 0)
        return;
    for (const struct finding *f = l->other.list; f < l->other.list + l->other.count; f++)
        if (f->kind != FINDING_NO_MASTER && f->severity != SEVERITY_FINE)
            findings_add(&l->now, f);
}

/* best: it responded to /cluster/status, but fetching its findings failed with rc; or NULL. */
static void report_no_response(const struct tool_options *o, const struct survey *s, const struct surveyed *best, int rc,
                               struct report *l)
{
    struct finding f = finding_of(FINDING_NO_MASTER, SEVERITY_UNREADABLE, "");
    uint64_t now_s = clock_wall_s();
    const struct surveyed *waiting = find_waiting_master(s), *failed = survey_first_failure(s);
    char advice[SURVEY_ADVICE_MAX];

    if (best == NULL && failed->is_denied) {
        finding_say(f.what, "The master %s rejects this command, so the state of the cluster is unknown.", failed->name);
        finding_say(f.advice, "%s.", failed->error);
    } else if (best == NULL && waiting != NULL) {
        finding_say(f.what,
                    "No master is running, so the state of the cluster is unknown. %s waits for the directory with its state.",
                    waiting->name);
        finding_say(f.doing, "A master starts as soon as its directory is back.");
        finding_say(f.advice, "Mount the missing disks, which the other findings or the servers' logs name.");
    } else if (best == NULL) {
        finding_say(f.what, "No master responds, so the state of the cluster is unknown. The first one tried was %s: %s.",
                    s->masters[0].name, s->masters[0].error);
        survey_advise(o, advice);
        if (!s->masters[0].is_expired)
            finding_say(f.advice, "%c%s.", toupper((unsigned char)advice[0]), advice + 1);
        if (!s->masters[0].is_expired && !survey_is_guess(o))
            finding_say(f.advice, "If the only node has lost its disks, restore a backup (docs/backup.md).");
    } else {
        f = finding_of(FINDING_UNKNOWN, SEVERITY_AT_RISK, best->name);
        finding_say(f.what, "%s does not report the health of the cluster: %s.", best->name,
                    rc == DFS_EINVAL && best->group == NULL ? "it is a master of SeaweedFS" : dfs_err_text(rc));
    }
    findings_clear(&l->now, now_s);
    findings_add(&l->now, &f);
    for (uint32_t i = 0; best == NULL && i < s->count; i++)
        add_causes_of_wait(o, &s->masters[i], l);
    for (uint32_t i = 0; best == NULL && i < s->count; i++) {
        const struct finding *expiry = add_expiry(&s->masters[i], SEVERITY_UNREADABLE, &l->now);

        if (expiry != NULL)
            findings_fold(&l->now, expiry, findings_find(&l->now, FINDING_NO_MASTER, ""));
    }
    findings_date(&l->now, &l->before, now_s);
    findings_summarize(&l->now, "");
}

/* Returns 0, or an exit status after printing an error. */
static int fetch_report(const struct tool_options *o, struct report *l)
{
    const struct surveyed *best;
    struct survey *s;
    int rc = o->watch ? survey_masters("status", o, &s) : survey_started_masters("status", o, &s);

    if (rc != 0)
        return rc;
    findings_copy(&l->before, &l->now);
    best = survey_best(s);
    rc = best != NULL ? fetch(best, o->status_timeout_ms, &l->now) : DFS_EUNAVAILABLE;
    snprintf(l->source, sizeof l->source, "%s", rc == 0 ? best->name : "");
    if (rc != 0)
        report_no_response(o, s, best, rc, l);
    else
        add_other_masters(o, s, best, l);
    survey_free(s);
    return 0;
}

/* ---- printing ---- */

static void print_part(const char *label, const char *text)
{
    for (int indent = (int)strlen(label); *text != '\0'; label = "") {
        size_t n = strcspn(text, "\n");

        printf("  %*s", indent, label);
        advice_print(stdout, text, n);
        putchar('\n');
        text += n + (text[n] != '\0');
    }
}

static void print_consequences(const struct findings *all, const struct finding *cause)
{
    const char *heading = "  Consequences:\n";

    for (const struct finding *f = all->list; f < all->list + all->count; f++) {
        if (findings_cause_of(all, f) != cause)
            continue;
        printf("%s  - %s\n", heading, f->what);
        print_part("  Meanwhile: ", f->doing);
        print_part("  To do: ", f->advice);
        heading = "";
    }
}

static void print_finding(const struct findings *all, const struct finding *f, uint64_t now_s)
{
    static const char *const heads[] = {"Note", "AT RISK", "UNREADABLE"};
    char impact[FINDING_TEXT_MAX];

    printf("\n%s %s\n  %s\n", heads[f->severity], phrase_since(&(struct reporter){.now_s = now_s}, f->since_s).text, f->what);
    print_part("For clients: ", findings_impact(all, f, impact));
    print_part("Meanwhile: ", f->doing);
    print_part("To do: ", f->advice);
    print_consequences(all, f);
}

static void print_vdisks(const struct vdisk_summary *s)
{
    char state[VDISK_STATE_MAX];

    printf("\n%s: %s in size, %s live, %s stored and %s pinned, for one replica.\n",
           phrase_count(s->count, "virtual disk", "virtual disks").text, phrase_bytes(s->total.size_bytes).text,
           phrase_bytes(s->total.live_bytes).text, phrase_bytes(s->total.stored_bytes).text,
           phrase_bytes(s->total.pinned_bytes).text);
    for (const struct vdisk_status *disk = s->list; disk < s->list + s->listed; disk++)
        printf("  %s (%s, %s live)%s%s: %s\n", disk->name, phrase_bytes(disk->report.usage.size_bytes).text,
               phrase_bytes(disk->report.usage.live_bytes).text, disk->holder[0] != '\0' ? " at " : "", disk->holder,
               vdisk_state(disk, state));
    if (s->count > s->listed)
        printf("  `dfs nbd ls` lists the other %s.\n", phrase_number(s->count - s->listed).text);
}

static void print_s3(const struct s3_summary *s)
{
    char words[S3_SUMMARY_TEXT_MAX];

    printf("\n%s\n", s3_summary_describe(s, words));
    for (uint32_t i = 0; i < s->listed; i++) {
        const struct s3_holder_status *holder = &s->holders[i];

        printf("  %s holds %s:", holder->endpoint[0] != '\0' ? holder->endpoint : holder->address,
               phrase_count(s3_summary_held_by(s, i), "partition", "partitions").text);
        for (uint32_t partition = 0; partition < S3_PARTITIONS_LISTED_MAX; partition++)
            if (s->holder_of[partition] == i + 1)
                printf(" %u", partition);
        putchar('\n');
    }
    for (const struct s3_queue *q = s->queue_list; q < s->queue_list + s->queues_listed; q++)
        printf("  bucket %s to target %s: %s\n", q->bucket, q->target, s3_queue_describe(q, words));
    if (s->queues > s->queues_listed)
        printf("  `dfs s3 target list` lists the other %s.\n", phrase_count(s->queues - s->queues_listed, "queue", "queues").text);
}

static void print_file_systems(const struct fs_summary *s)
{
    char words[FS_SUMMARY_TEXT_MAX];

    printf("\n%s\n", fs_summary_describe(s, words));
    for (const struct fs_status *fs = s->list; fs < s->list + s->listed; fs++)
        printf("  %s at %s: %s\n", fs->report.name, fs->holder, fs_usage_describe(&fs->report, words));
    if (s->count > s->listed)
        printf("  `dfs fs ls` lists the other %s.\n", phrase_number(s->count - s->listed).text);
}

static void print_text(const struct report *l)
{
    uint64_t now_s = clock_wall_s(), age_s = findings_age_s(&l->now, now_s);
    char words[FINDING_TEXT_MAX];

    puts(l->now.summary);
    if (age_s > FINDINGS_OLD_S)
        printf("This may be out of date: some information is %s old.\n", phrase_span(age_s).text);
    for (uint32_t i = 0; i < l->now.count; i++)
        if (findings_cause_of(&l->now, &l->now.list[i]) == NULL)
            print_finding(&l->now, &l->now.list[i], now_s);
    if (l->now.left_out > 0)
        printf("\n%s left out, none of them more severe.\n",
               phrase_count(l->now.left_out, "more finding is", "more findings are").text);
    if (l->source[0] == '\0')
        return;
    if (l->now.vdisks.count > 0)
        print_vdisks(&l->now.vdisks);
    if (l->now.s3.partitions > 0)
        print_s3(&l->now.s3);
    if (l->now.fs.partitions > 0)
        print_file_systems(&l->now.fs);
    printf("\n%s\n", capacity_describe(&l->now.capacity, now_s, words));
    if (l->now.min_replicas[0] != '\0')
        printf("The cluster uses -minReplicas %s.\n", l->now.min_replicas);
    printf("Reported by %s at %s, from information up to %s old.\n", l->source, phrase_time(now_s).text,
           phrase_span(age_s + 1).text);
}

static void print_json(const struct findings *all, bool pretty)
{
    struct jsonw w;

    jsonw_init(&w, pretty);
    jsonw_object(&w);
    findings_json(all, clock_wall_s(), &w);
    jsonw_object_end(&w);
    json_print(&w);
}

/* A terminal is redrawn; a pipe gets only changes. */
static void print_report(const struct tool_options *o, const struct report *l)
{
    bool redraws = o->watch && !o->json && isatty(STDOUT_FILENO);

    if (redraws)
        fputs("\033[H\033[J", stdout);
    else if (!findings_differ(&l->now, &l->before) && strcmp(l->now.summary, l->before.summary) == 0)
        return;
    else if (!o->json && l->before.made_s != 0)
        puts("\n----");
    if (o->json)
        print_json(&l->now, !o->watch);
    else
        print_text(l);
}

int tool_status(const struct tool_options *o)
{
    struct report *l = calloc(1, sizeof *l);
    int status;

    if (l == NULL)
        return tool_complain("status", "out of memory");
    while ((status = fetch_report(o, l)) == 0) {
        print_report(o, l);
        status = (int)l->now.verdict;
        if (!o->watch || fflush(stdout) != 0)
            break;
        clock_sleep_ms(WATCH_EVERY_MS);
    }
    free(l);
    return status;
}
