/* No counter knows these ACLs, because release 0.7.0 kept none.  So both the report and the command list the bucket. */
#include "cli/s3/older_acls.h"

#include <stdio.h>

#include "needle/err.h"
#include "net/health/advice.h"
#include "net/text/printable.h"
#include "net/text/reporter.h"

#define PAGE_ENTRIES    1000u
#define LOOK_PAGES      5u /* these two keep `dfs s3 bucket` quick for a large bucket, and while a mount holds a lease */
#define LOOK_TIMEOUT_MS 2000u

struct search {
    struct command_run *run;
    struct bucket_client bucket;
    int (*visit)(struct search *s, const S3__Item *item); /* NULL: the search ends with the first page that has an older ACL */
    uint64_t found, rejected;
    bool is_complete;
};

static int visit_page(struct search *s, const S3__Result *page)
{
    int rc = 0;

    for (size_t i = 0; i < page->n_items && rc == 0; i++) {
        if (page->items[i]->object == NULL || page->items[i]->object->acl == S3__ACL__PRIVATE)
            continue;
        s->found++;
        if (s->visit != NULL)
            rc = s->visit(s, page->items[i]);
    }
    return rc;
}

static int search(struct search *s, uint64_t pages)
{
    struct arena arenas[2] = {0}; /* the key at which a page continues is in the previous one */
    S3__List list = S3__LIST__INIT;
    int rc = 0;

    list.listing = S3__LISTING__OLDER_ACLS;
    list.limit = PAGE_ENTRIES;
    for (uint64_t i = 0; i < pages && (s->visit != NULL || s->found == 0); i++) {
        S3__Result *page = NULL;

        arena_release(&arenas[i % 2]);
        rc = bucket_client_call(&s->bucket, &arenas[i % 2], S3_CALL(LIST, list, &list), &page);
        if (rc == 0)
            rc = visit_page(s, page);
        s->is_complete = rc == 0 && (!page->is_truncated || page->n_items == 0);
        if (rc != 0 || s->is_complete)
            break;
        list.after_key = page->items[page->n_items - 1]->key;
    }
    arena_release(&arenas[0]);
    arena_release(&arenas[1]);
    return rc;
}

/* ---- the report ---- */

/* A restore sets bound_ms to 1 in place of 0. */
bool older_acls_are_likely(const S3__Bucket *bucket)
{
    return bucket->binding != NULL && bucket->binding->bound_ms <= 1 && !bucket->binding->has_tied_acls;
}

enum older_acls older_acls_look(struct command_run *run, const S3__Bucket *bucket)
{
    static const char *const words[] = {[OLDER_ACLS_NONE] = "none", [OLDER_ACLS_SOME] = "some", [OLDER_ACLS_UNKNOWN] = "unknown"};
    struct journal_admin *admin = &run->client.admin;
    uint32_t timeout_ms = admin->timeout_ms;
    struct search s = {.run = run};
    enum older_acls answer = OLDER_ACLS_NONE;

    admin->timeout_ms = (uint32_t)min_u64(timeout_ms, LOOK_TIMEOUT_MS);
    bucket_client_init(&s.bucket, &run->client, &run->arena, bucket->entry);
    (void)search(&s, LOOK_PAGES);
    admin->timeout_ms = timeout_ms;
    if (s.found != 0)
        answer = OLDER_ACLS_SOME;
    else if (!s.is_complete && older_acls_are_likely(bucket))
        answer = OLDER_ACLS_UNKNOWN;
    jsonw_put_str(&run->json, "OlderAcls", words[answer]);
    return answer;
}

void older_acls_print(const struct command_run *run, enum older_acls found)
{
    char line[ADVICE_COMMAND_MAX + 200];

    if (found == OLDER_ACLS_NONE || run->options->json)
        return;
    (void)snprintf(line, sizeof line, "Objects %s older ACLs, which are not tied to their names. To list and tie them, run: %s",
                   found == OLDER_ACLS_SOME ? "have" : "may have",
                   advice_command("dfs s3 bucket -master %s tie %s", run->options->server, run->bucket_name).text);
    advice_print(stdout, line, strlen(line));
    putchar('\n');
}

/* ---- the command ---- */

static void show(struct command_run *run, const S3__Item *item, bool is_rejected)
{
    const char *acl = item->object->acl == S3__ACL__PUBLIC_READ ? "public-read" : "public-read-write";

    if (!run->options->json) {
        printf("%-17s  ", acl);
        printable_write(stdout, bytes_str(item->key));
        puts(is_rejected ? "  (not tied: the file has too many hard links with an ACL)" : "");
        return;
    }
    jsonw_object(&run->json);
    jsonw_put_str(&run->json, "Key", item->key);
    jsonw_put_str(&run->json, "Acl", acl);
    jsonw_object_end(&run->json);
}

/* The holder checks the key again, so whatever a mount has put there meanwhile stays private. */
static int tie_one(struct search *s, const S3__Item *item)
{
    S3__SetObject set = S3__SET_OBJECT__INIT;
    S3__Object none = S3__OBJECT__INIT;
    struct arena arena = {0};
    int rc = 0;

    set.key = item->key;
    set.attribute = S3__ATTRIBUTE__OLDER_ACL;
    set.values = &none;
    if (!s->run->options->dry_run)
        rc = bucket_client_call(&s->bucket, &arena, S3_CALL(SET_OBJECT, set_object, &set), NULL);
    arena_release(&arena);
    if (rc == S3_NO_SUCH_KEY) {
        s->found--;
        return 0;
    }
    if (rc != 0 && rc != S3_KEY_CONFLICT)
        return rc;
    s->rejected += rc != 0;
    show(s->run, item, rc != 0);
    return 0;
}

static int mark_tied(struct command_run *run, const S3__Bucket *bucket)
{
    S3__BindBucket bind = S3__BIND_BUCKET__INIT;
    S3__Binding binding = *bucket->binding;
    S3__Result *unused;

    binding.has_tied_acls = true;
    bind.binding = &binding;
    bind.only_repeats = true;
    return command_call(run, bucket->entry, S3_CALL(BIND_BUCKET, bind_bucket, &bind), &unused);
}

static int tie_all(struct search *s)
{
    struct command_run *run = s->run;

    jsonw_put_array(&run->json, "Objects");
    int rc = s->bucket.bucket->binding != NULL ? search(s, UINT64_MAX) : 0;

    jsonw_array_end(&run->json);
    if (rc != 0)
        return rc;
    if (s->rejected != 0)
        return command_fail(run, DFS_ETOOBIG, "cannot tie %s: upload such an object again, with its ACL",
                            phrase_count(s->rejected, "older ACL", "older ACLs").text);
    return older_acls_are_likely(s->bucket.bucket) && !run->options->dry_run ? mark_tied(run, s->bucket.bucket) : 0;
}

int older_acls_tie(struct command_run *run, const S3__BucketEntry *entry)
{
    struct search s = {.run = run, .visit = tie_one};
    int rc = bucket_client_open(&s.bucket, &run->client, &run->arena, entry);

    if (rc == 0)
        rc = tie_all(&s);
    if (rc != 0)
        return rc;
    jsonw_put_u64(&run->json, run->options->dry_run ? "WouldTie" : "Tied", s.found);
    if (!run->options->json)
        printf("%s %s in the bucket '%s'\n", run->options->dry_run ? "would tie" : "tied",
               phrase_count(s.found, "older ACL to its name", "older ACLs to their names").text, run->bucket_name);
    return 0;
}
