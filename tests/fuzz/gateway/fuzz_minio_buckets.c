/* The bucket export of MinIO.  An input that begins with PK is a ZIP file, and any other has the files of one bucket, in the order
 * of `names` and separated by NUL.  What is accepted must be settings that protect the data, and the report must stay text. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "cli/s3/import/bucket_settings.h"
#include "cli/s3/import/buckets.h"
#include "gateway/s3/auth/policy.h"
#include "needle/check.h"
#include "net/text/ascii.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const names[] = {"bucket-encryption.xml", "lifecycle.xml", "notification.xml",
                                    "object-lock.xml",       "policy.json",   "quota.json",
                                    "replication.xml",       "tagging.xml",   "versioning.xml"};

static void check_settings(const S3__Bucket *b)
{
    char why[POLICY_WHY_MAX];

    CHECK(!b->lock_enabled || b->versioning == S3__VERSIONING__ENABLED);
    CHECK(b->policy[0] == '\0' || policy_parse_stored(bytes_str(b->policy), "bucket", NULL, why) == 0);
    for (size_t i = 0; i < b->n_lifecycle; i++) {
        const S3__LifecycleRule *rule = b->lifecycle[i];
        bool expires = rule->enabled && (rule->expiry_days != 0 || rule->expiry_s != 0 || rule->noncurrent_days != 0);

        CHECK(rule->id[0] != '\0' && (!expires || (!b->lock_enabled && rule->n_tags == 0)));
    }
}

static void read_files(struct import *im, struct bytes input)
{
    struct export_file files[ARRAY_LEN(names)];
    S3__Bucket *settings = NULL;
    struct bytes text;
    size_t count = 0;

    for (size_t i = 0; i < ARRAY_LEN(names) && bytes_split(&input, '\0', &text); i++)
        if (text.n != 0)
            files[count++] = (struct export_file){(char *)"bucket", (char *)names[i], text};
    im->buckets = (struct minio_export){.path = "input", .files = files, .count = count};
    if (count != 0 && bucket_settings_read(im, files, count, &settings) == 0) {
        check_settings(settings);
        s3__bucket__free_unpacked(settings, NULL);
    }
    im->buckets = (struct minio_export){0};
}

static void read_zip(struct import *im, struct bytes input)
{
    int fd = memfd_create("export", 0);
    struct imported_buckets buckets = {0};
    char path[32];

    CHECK(fd != -1 && write(fd, input.p, input.n) == (ssize_t)input.n);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    if (export_read(&im->buckets, path, im->run.client.admin.error) == 0 && export_take_iam(&im->buckets, &im->iam) == 0)
        (void)buckets_read(im, &buckets);
    buckets_release(&buckets);
    export_release(&im->buckets);
    export_release(&im->iam);
    close(fd);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct tool_options options;
    struct import im = {.run.options = &options};
    struct bytes json;
    struct jsonw w;

    tool_options_init(&options);
    (size >= 2 && memcmp(data, "PK", 2) == 0 ? read_zip : read_files)(&im, bytes_of(data, size));
    for (const char *c = im.run.client.admin.error; *c != '\0'; c++)
        CHECK(!ascii_is_control(*c));
    jsonw_init(&w, false);
    jsonw_object(&w);
    report_put(&im.report, &w);
    jsonw_object_end(&w);
    CHECK(jsonw_done(&w, &json) == 0);
    jsonw_release(&w);
    report_release(&im.report);
    arena_release(&im.run.arena);
    return 0;
}
