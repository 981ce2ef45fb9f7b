#include "cli/s3/import/report.h"

#include <stdarg.h>
#include <stdio.h>

#include "needle/array.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/text/reporter.h"

#define NAME_MAX_BYTES 400u
#define TEXT_MAX_BYTES 2000u
#define LINE_COLUMNS   100u

struct report_note {
    enum report_subject subject;
    const char *reason;
    char *name, *text;
};

static const struct {
    const char *one, *many, *field;
} subjects[REPORT_SUBJECTS] = {
    [REPORT_USER] = {"user", "users", "Users"},
    [REPORT_SERVICE_ACCOUNT] = {"service account", "service accounts", "ServiceAccounts"},
    [REPORT_BUCKET] = {"bucket", "buckets", "Buckets"},
    [REPORT_GROUP] = {"group", "groups", NULL},
    [REPORT_POLICY] = {"policy", "policies", NULL},
};

static const struct {
    const char *heading, *field;
} outcomes[REPORT_OUTCOMES] = {
    [REPORT_CREATED] = {"CREATED", "Created"},       [REPORT_CHANGED] = {"CHANGED", "Changed"},
    [REPORT_UNCHANGED] = {"UNCHANGED", "Unchanged"}, [REPORT_KEPT] = {"KEPT", "Kept"},
    [REPORT_LEFT_OUT] = {"LEFT OUT", "LeftOut"},
};

void report_count(struct report *r, enum report_subject subject, enum report_outcome outcome)
{
    r->counts[subject][outcome]++;
}

void report_note(struct report *r, enum report_subject subject, const char *name, const char *reason, const char *fmt, ...)
{
    char text[TEXT_MAX_BYTES], shown_text[TEXT_MAX_BYTES], shown_name[NAME_MAX_BYTES];
    va_list args;

    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    label_text(bytes_str(text), shown_text, sizeof shown_text);
    label_text(bytes_str(name), shown_name, sizeof shown_name);
    struct report_note note = {subject, reason, strdup(shown_name), strdup(shown_text)};

    if (note.name != NULL && note.text != NULL && ARRAY_RESERVE(r->notes, r->note_cap, r->note_count + 1)) {
        r->notes[r->note_count++] = note;
        return;
    }
    free(note.name);
    free(note.text);
    r->failed = true;
}

/* 0 for notes that are printed as one. */
static int compare_texts(const struct report_note *a, const struct report_note *b)
{
    int order = a->subject != b->subject ? (int)a->subject - (int)b->subject : strcmp(a->reason, b->reason);

    return order != 0 ? order : strcmp(a->text, b->text);
}

static int compare_notes(const void *a, const void *b)
{
    int order = compare_texts(a, b);

    return order != 0 ? order : strcmp(((const struct report_note *)a)->name, ((const struct report_note *)b)->name);
}

/* It also drops the notes that were made twice. */
static void sort_notes(struct report *r)
{
    size_t kept = 0;

    if (r->note_count != 0)
        qsort(r->notes, r->note_count, sizeof *r->notes, compare_notes);
    for (size_t i = 0; i < r->note_count; i++) {
        if (kept == 0 || compare_notes(&r->notes[kept - 1], &r->notes[i]) != 0) {
            r->notes[kept++] = r->notes[i];
            continue;
        }
        free(r->notes[i].name);
        free(r->notes[i].text);
    }
    r->note_count = kept;
}

void report_put(struct report *r, struct jsonw *w)
{
    for (size_t s = 0; s < REPORT_SUBJECTS && subjects[s].field != NULL; s++) {
        jsonw_put_object(w, subjects[s].field);
        for (size_t o = 0; o < REPORT_OUTCOMES; o++)
            jsonw_put_u64(w, outcomes[o].field, r->counts[s][o]);
        jsonw_object_end(w);
    }
    sort_notes(r);
    jsonw_put_array(w, "Notes");
    for (size_t i = 0; i < r->note_count; i++) {
        jsonw_object(w);
        jsonw_put_str(w, "Kind", subjects[r->notes[i].subject].one);
        jsonw_put_str(w, "Name", r->notes[i].name);
        jsonw_put_str(w, "Reason", r->notes[i].reason);
        jsonw_put_str(w, "Text", r->notes[i].text);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

/* Prints the notes that have the text of the first, and returns their number. */
static size_t print_group(const struct report_note *notes, size_t left)
{
    size_t count = 1;

    while (count < left && compare_texts(&notes[0], &notes[count]) == 0)
        count++;
    size_t column = (size_t)printf("\n%s", count == 1 ? subjects[notes->subject].one : subjects[notes->subject].many);

    for (size_t i = 0; i < count; i++) {
        if (i != 0 && column + strlen(notes[i].name) > LINE_COLUMNS)
            column = (size_t)printf("\n ");
        column += (size_t)printf(" '%s'%c", notes[i].name, i + 1 < count ? ',' : ':');
    }
    fputs("\n    ", stdout);
    advice_print(stdout, notes->text, strlen(notes->text));
    putchar('\n');
    return count;
}

void report_print(struct report *r, bool is_dry_run)
{
    printf("%-16s", "");
    for (size_t o = 0; o < REPORT_OUTCOMES; o++)
        printf("  %9s", outcomes[o].heading);
    for (size_t s = 0; s < REPORT_SUBJECTS && subjects[s].field != NULL; s++) {
        printf("\n%-16s", subjects[s].many);
        for (size_t o = 0; o < REPORT_OUTCOMES; o++)
            printf("  %9s", phrase_number(r->counts[s][o]).text);
    }
    putchar('\n');
    sort_notes(r);
    for (size_t i = 0; i < r->note_count;)
        i += print_group(&r->notes[i], r->note_count - i);
    if (is_dry_run)
        puts("\nThis was a dry run, so nothing has been changed.");
}

void report_release(struct report *r)
{
    for (size_t i = 0; i < r->note_count; i++) {
        free(r->notes[i].name);
        free(r->notes[i].text);
    }
    free(r->notes);
    *r = (struct report){0};
}
