/* Merges, stores and words the replica events. */
#include "master/repair/history.h"

#include <stdio.h>
#include <string.h>

#include "needle/array.h"
#include "net/sys/log.h"

#define JOIN_S 900u

/* A sentence is: the server, `before`, the count with its word, `after`. */
static const struct {
    const char *before, *one, *many, *after;
    bool joins;   /* merges into a similar line that is not older than JOIN_S */
    bool routine; /* forgotten first */
} kinds[] = {
    [EVENT_DOWN] = {"went down with ", "replica", "replicas", "", false, true},
    [EVENT_BACK] = {"came back", NULL, NULL, "", false, true},
    [EVENT_CAUGHT_UP] = {"brought ", "replica", "replicas", " up to date", true, true},
    [EVENT_DIR_LOST] = {"lost a directory with ", "replica", "replicas", "", false, false},
    [EVENT_UNUSED_DIR_LOST] = {"lost a directory whose replicas, if any, had been replaced", NULL, NULL, "", false, false},
    [EVENT_STEPPED_DOWN] = {"could not serve ", "replica", "replicas", "", true, false},
    [EVENT_CORRUPT] = {"found ", "corrupt record", "corrupt records", " that it could not repair at once", true, false},
    [EVENT_REPAIRED] = {"repaired ", "corrupt record", "corrupt records", " from intact replicas", true, false},
    [EVENT_MADE] = {"rebuilt ", "missing replica", "missing replicas", "", true, true},
    [EVENT_MOVED] = {"took over ", "replica", "replicas", "", true, true},
    [EVENT_CONVERTED] = {"received ", "replica", "replicas", " for the policy of a collection", true, true},
    [EVENT_STUCK] = {"failed ", "time", "times", " to create a replica", true, true},
    [EVENT_QUARANTINED] = {"quarantined ", "replica", "replicas", " that the cluster no longer needs", true, true},
    [EVENT_DRAINED] = {"was drained", NULL, NULL, "", false, false},
    [EVENT_ACCEPTED] = {"had its replica accepted by an operator", NULL, NULL, "", false, false},
    [EVENT_WRITTEN_OFF] = {"had ", "volume", "volumes", " that an operator wrote off", true, false},
    [EVENT_TAILS_WRITTEN_OFF] = {"had ", "volume", "volumes", " in a lost -journalDir, which no journal needs", true, false},
};

static void word(const struct history_line *l, char *out, size_t cap)
{
    struct phrase count = {""}, volume = {""};

    if (kinds[l->kind].one != NULL)
        count = phrase_count(l->count, kinds[l->kind].one, kinds[l->kind].many);
    if (l->volume_id != 0)
        snprintf(volume.text, sizeof volume.text, " (%svolume %u)", l->count > 1 ? "first " : "", l->volume_id);
    snprintf(out, cap, "%s %s%s%s%s%s%s", l->server, kinds[l->kind].before, count.text, kinds[l->kind].after, volume.text,
             l->why[0] != '\0' ? ": " : "", l->why);
}

static struct history_line *find_like(struct history *h, const struct history_line *fresh)
{
    for (uint32_t i = h->count; kinds[fresh->kind].joins && i-- > 0;) {
        struct history_line *l = &h->lines[i];

        if (strcmp(l->server, fresh->server) != 0)
            continue;
        if (l->kind == fresh->kind && l->last_s + JOIN_S >= fresh->first_s)
            return l;
        if (!kinds[l->kind].joins) /* it would read as if it had happened before that */
            break;
    }
    return NULL;
}

/* Drops a line from the older half, so that the latest events are always complete. */
static void make_room(struct history *h)
{
    uint32_t at = 0;

    for (uint32_t i = h->count / 2; i-- > 0;)
        if (kinds[h->lines[i].kind].routine)
            at = i;
    ARRAY_REMOVE(h->lines, h->count, at);
}

void history_note(struct history *h, uint64_t now_s, const struct event *e)
{
    struct history_line fresh = {e->kind, e->volume_id, e->volume_id != 0 ? 1 : e->count, now_s, now_s, "", ""}, *like;
    char text[SENTENCE_MAX];

    snprintf(fresh.server, sizeof fresh.server, "%s", e->server);
    snprintf(fresh.why, sizeof fresh.why, "%s", e->why != NULL ? e->why : "");
    like = find_like(h, &fresh);
    if (like != NULL) {
        like->count += fresh.count;
        like->last_s = now_s;
        return;
    }
    if (h->count == HISTORY_LINES_MAX)
        make_room(h);
    h->lines[h->count++] = fresh;
    word(&fresh, text, sizeof text);
    log_info("%s", text);
}

void history_describe(const struct history *h, const struct reporter *reporter)
{
    for (const struct history_line *l = h->lines; l < h->lines + h->count; l++) {
        bool lasted = l->last_s > l->first_s;
        char text[SENTENCE_MAX];

        word(l, text, sizeof text);
        reportf(reporter, "%s%s%s: %s.", phrase_time(l->first_s).text, lasted ? ", within " : "",
                lasted ? phrase_span(l->last_s - l->first_s).text : "", text);
    }
}
