#include "cli/s3/check_report.h"

#include <stdarg.h>
#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "gateway/s3/base/gateway.h"
#include "needle/label.h"
#include "net/health/advice.h"
#include "net/text/reporter.h"

#define SHOWN_MAX 1000u /* of each kind */
#define TEXT_MAX (S3_KEY_MAX + 1024u)

static const struct {
    const char *json_name;
    bool is_repairable;
} KINDS[] = {
#define X(name, json_name, is_repairable) [name] = {json_name, is_repairable},
    CHECK_FAULT_TABLE(X)
#undef X
};

static void add_json(struct check_report *r, enum check_fault kind, struct check_subject subject, const char *text)
{
    json_t *finding = json_pack("{s:s, s:s, s:b}", "Kind", KINDS[kind].json_name, "Text", text, "Repaired", subject.is_repaired);
    char fid[FID_TEXT_MAX];

    if (subject.bucket != NULL)
        json_object_set_new(finding, "Bucket", json_string(subject.bucket));
    if (subject.key != NULL)
        json_object_set_new(finding, "Key", json_string(subject.key));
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
        tool_complain(CHECK_TOOL, "%s", text);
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

static void print_json(struct check_report *r, bool is_clean)
{
    json_t *document = json_pack("{s:b, s:I, s:I, s:I}", "Clean", is_clean, "Buckets", (json_int_t)r->buckets, "Objects",
                                 (json_int_t)r->objects, "Needles", (json_int_t)r->needles);

    for (size_t i = 0; i < CHECK_FAULT_KINDS; i++)
        json_object_set_new(document, KINDS[i].json_name, json_integer((json_int_t)r->found[i]));
    json_object_set_new(document, "Findings", r->findings != NULL ? r->findings : json_array());
    json_object_set_new(document, "OtherFiles", json_integer((json_int_t)r->file_count));
    json_object_set_new(document, "OtherFids", r->files != NULL ? r->files : json_array());
    r->findings = r->files = NULL;
    json_dumpf(document, stdout, JSON_INDENT(2));
    putchar('\n');
    json_decref(document);
}

int check_report_end(struct check_report *r)
{
    uint64_t found = 0, repaired = 0, repairable = 0;

    for (size_t i = 0; i < CHECK_FAULT_KINDS; i++) {
        found += r->found[i];
        repaired += r->repaired[i];
        repairable += KINDS[i].is_repairable ? r->found[i] : 0;
    }
    if (r->options->json) {
        print_json(r, found == repaired);
        return found != repaired;
    }
    printf("Checked %s with %s, and %s: ", phrase_count(r->buckets, "bucket", "buckets").text,
           phrase_count(r->objects, "object", "objects").text, phrase_count(r->needles, "needle", "needles").text);
    if (found == 0)
        puts(r->ignores_orphans ? "nothing is missing." : "nothing is missing, and there is no orphan.");
    else
        printf("%s, %s repaired.\n", phrase_count(found, "finding", "findings").text, phrase_number(repaired).text);
    if (r->file_count > 0)
        printf("%s written through the blob API, or by a gateway of an earlier release. The check leaves such files alone, "
               "and lists them with -json.\n",
               phrase_count(r->file_count, "needle without an object was", "needles without an object were").text);
    if (repairable != 0 && !r->options->apply && !r->withholds_advice)
        printf("To delete the orphans and correct the counters and the list of buckets, run: %s\n",
               advice_command("dfs s3 check -master %s -repair", r->options->server).text);
    return found != repaired;
}
