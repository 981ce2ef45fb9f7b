/* Lists the open uploads of a bucket page by page, and aborts those whose newest part is old enough. */
#include "cli/s3/abort_uploads.h"

#include <stdio.h>

#include "net/health/advice.h"
#include "net/text/reporter.h"

#define PAGE_ENTRIES 1000u

struct tally {
    uint64_t uploads, bytes;
};

struct aborting {
    struct command_run *run;
    struct bucket_client bucket;
    uint64_t until_s;
    struct tally aborted, kept;
};

/* Sets *is_active if a part has arrived after a->until_s. */
static int find_recent_part(struct aborting *a, S3__Upload upload, bool *is_active)
{
    bool has_more = true;
    int rc = 0;

    upload.parts_limit = PAGE_ENTRIES;
    while (rc == 0 && has_more && !*is_active) {
        struct arena arena = {0};
        S3__Result *page = NULL;

        rc = bucket_client_call(&a->bucket, &arena, S3_CALL(GET_UPLOAD, get_upload, &upload), &page);
        has_more = rc == 0 && page->is_truncated && page->n_parts > 0;
        for (size_t i = 0; rc == 0 && i < page->n_parts; i++) {
            *is_active |= page->parts[i]->time_s > a->until_s;
            upload.parts_after = page->parts[i]->number;
        }
        arena_release(&arena);
    }
    return rc;
}

static int visit_upload(void *arg, const S3__Item *item)
{
    struct aborting *a = arg;
    S3__Upload upload = S3__UPLOAD__INIT;
    struct arena arena = {0};
    bool is_active = item->object->time_s > a->until_s;

    upload.key = item->key;
    upload.id = item->object->body;
    int rc = find_recent_part(a, upload, &is_active);

    if (rc == 0 && !is_active && !a->run->options->dry_run)
        rc = bucket_client_call(&a->bucket, &arena, S3_CALL(ABORT_UPLOAD, abort_upload, &upload), NULL);
    arena_release(&arena);
    if (rc == S3_NO_SUCH_UPLOAD) /* its client has completed or aborted it meanwhile */
        return 0;
    if (rc != 0)
        return rc;
    struct tally *tally = is_active ? &a->kept : &a->aborted;

    tally->uploads++;
    tally->bytes += item->object->size;
    return 0;
}

static void print_outcome(const struct aborting *a)
{
    const struct command_run *run = a->run;
    char line[ADVICE_COMMAND_MAX + 300];

    printf("%s %s with %s in the bucket '%s'\n", run->options->dry_run ? "would abort" : "aborted",
           phrase_count(a->aborted.uploads, "upload", "uploads").text, phrase_bytes(a->aborted.bytes).text, run->bucket_name);
    if (a->kept.uploads == 0)
        return;
    (void)snprintf(line, sizeof line, "%.60s with %.20s received data after %.40s. To abort all, even those in progress: %s",
                   phrase_count(a->kept.uploads, "other upload", "other uploads").text, phrase_bytes(a->kept.bytes).text,
                   phrase_time(a->until_s).text,
                   advice_command("dfs s3 bucket -master %s -until 0s abort %s", run->options->server, run->bucket_name).text);
    advice_print(stdout, line, strlen(line));
    putchar('\n');
}

int abort_uploads(struct command_run *run, const S3__BucketEntry *bucket, uint64_t until_s)
{
    struct aborting a = {.run = run, .until_s = until_s};

    bucket_client_init(&a.bucket, &run->client, &run->arena, bucket);
    int rc = bucket_client_each(&a.bucket, S3__LISTING__UPLOADS, "", visit_upload, &a);

    if (rc != 0)
        return rc;
    jsonw_put_u64(&run->json, run->options->dry_run ? "WouldAbort" : "Aborted", a.aborted.uploads);
    jsonw_put_u64(&run->json, "Bytes", a.aborted.bytes);
    jsonw_put_u64(&run->json, "Kept", a.kept.uploads);
    jsonw_put_u64(&run->json, "KeptBytes", a.kept.bytes);
    if (!run->options->json)
        print_outcome(&a);
    return 0;
}
