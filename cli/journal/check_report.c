#include "cli/journal/check_report.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/text/reporter.h"

#define SHOWN_MAX 1000u /* of each kind */
#define TEXT_MAX  2048u

static const char *json_name(const struct check_report *r, enum check_fault kind)
{
    static const char *const names[CHECK_FAULT_KINDS] = {
        [FAULT_MISSING] = "Missing",       [FAULT_ORPHAN] = "Orphans", [FAULT_COUNTERS] = "Counters",
        [FAULT_REFERENCES] = "References", [FAULT_ROWS] = "Rows",      [FAULT_UNVERIFIED] = "Unverified",
    };

    return kind == FAULT_LIST ? r->service->json_list : names[kind];
}

static void add_json(struct check_report *r, enum check_fault kind, struct check_subject subject, const char *text)
{
    json_t *finding = json_pack("{s:s, s:s, s:b}", "Kind", json_name(r, kind), "Text", text, "Repaired", subject.is_repaired);
    char fid[FID_TEXT_MAX];

    if (subject.container != NULL)
        json_object_set_new(finding, r->service->container.json_one, json_string(subject.container));
    if (subject.item != NULL)
        json_object_set_new(finding, r->service->item.json_one, json_string(subject.item));
    if (subject.fid != NULL)
        json_object_set_new(finding, "Fid", json_stringn(fid, fid_format(subject.fid, fid)));
    if (r->findings == NULL)
        r->findings = json_array();
    json_array_append_new(r->findings, finding);
}

void check_report_add(struct check_report *r, enum check_fault kind, struct check_subject subject, const char *fmt, ...)
{
    char raw[TEXT_MAX], text[3 * TEXT_MAX];
    va_list ap;

    r->repaired[kind] += subject.is_repaired;
    if (r->found[kind]++ >= SHOWN_MAX)
        return;
    va_start(ap, fmt);
    vsnprintf(raw, sizeof raw, fmt, ap);
    va_end(ap);
    label_text(bytes_str(raw), text, sizeof text);
    if (r->options->json)
        add_json(r, kind, subject, text);
    else if (subject.is_repaired)
        printf("Repaired: %s.\n", text);
    else
        tool_complain(r->service->tool, "%s", text);
}

void check_report_add_file(struct check_report *r, const struct fid *fid)
{
    char text[FID_TEXT_MAX];

    if (r->file_count++ >= SHOWN_MAX || !r->options->json)
        return;
    if (r->files == NULL)
        r->files = json_array();
    json_array_append_new(r->files, json_stringn(text, fid_format(fid, text)));
}

void check_report_add_misplaced(struct check_report *r, const char *container, uint64_t bytes, const char *example)
{
    char name[TEXT_MAX];

    r->misplaced_bytes += bytes;
    if (r->misplaced_count++ >= SHOWN_MAX)
        return;
    label_text(bytes_str(container), name, sizeof name);
    if (!r->options->json) {
        printf("The %s '%s' has %s in collections that it does not name, such as %s. That is no error.\n",
               r->service->container.one, name, phrase_bytes(bytes).text, example[0] != '\0' ? example : "the base");
        return;
    }
    if (r->misplaced == NULL)
        r->misplaced = json_array();
    json_array_append_new(r->misplaced, json_pack("{s:s, s:I, s:s}", r->service->container.json_one, name, "Bytes",
                                                  (json_int_t)bytes, "Collection", example));
}

static void print_json(struct check_report *r, bool is_clean)
{
    json_t *document =
        json_pack("{s:b, s:I, s:I, s:I}", "Clean", is_clean, r->service->container.json_many, (json_int_t)r->containers,
                  r->service->item.json_many, (json_int_t)r->items, "Needles", (json_int_t)r->needles);

    for (enum check_fault i = 0; i < CHECK_FAULT_KINDS; i++)
        json_object_set_new(document, json_name(r, i), json_integer((json_int_t)r->found[i]));
    json_object_set_new(document, "Findings", r->findings != NULL ? r->findings : json_array());
    json_object_set_new(document, "OtherFiles", json_integer((json_int_t)r->file_count));
    json_object_set_new(document, "OtherFids", r->files != NULL ? r->files : json_array());
    json_object_set_new(document, "MisplacedBytes", json_integer((json_int_t)r->misplaced_bytes));
    json_object_set_new(document, "Misplaced", r->misplaced != NULL ? r->misplaced : json_array());
    r->findings = r->files = r->misplaced = NULL;
    json_dumpf(document, stdout, JSON_INDENT(2));
    putchar('\n');
    json_decref(document);
}

int check_report_end(struct check_report *r)
{
    const struct check_service *s = r->service;
    uint64_t found = 0, repaired = 0, repairable = 0;

    for (enum check_fault i = 0; i < CHECK_FAULT_KINDS; i++) {
        found += r->found[i];
        repaired += r->repaired[i];
        repairable += (s->repairable >> i & 1) != 0 ? r->found[i] : 0;
    }
    if (r->options->json) {
        print_json(r, found == repaired);
        return found != repaired;
    }
    printf("Checked %s with %s, and %s: ", phrase_count(r->containers, s->container.one, s->container.many).text,
           phrase_count(r->items, s->item.one, s->item.many).text, phrase_count(r->needles, "needle", "needles").text);
    if (found == 0)
        puts(r->ignores_orphans ? "nothing is missing." : "nothing is missing, and there is no orphan.");
    else
        printf("%s, %s repaired.\n", phrase_count(found, "finding", "findings").text, phrase_number(repaired).text);
    if (r->file_count > 0)
        printf("%" PRIu64 " %s. The check leaves such files alone, and lists them with -json.\n", r->file_count,
               r->file_count == 1 ? s->other_one : s->other_many);
    if (repairable != 0 && !r->options->apply && !r->withholds_advice)
        printf("To %s, run: %s\n", s->repairs, advice_command("dfs %s check -master %s -repair", s->name, r->options->server).text);
    return found != repaired;
}
