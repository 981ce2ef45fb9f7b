/* Reads the sections [lifecycle BUCKET NAME] and [cors BUCKET NAME].  Each appends one rule to a bucket that is declared above it,
 * and admits only what the S3 API admits, so that a client can read the rules and put them back.
 *
 * A filter that is probably misspelled gets a warning, but keeps its literal meaning.  Otherwise an upgrade would make a rule
 * delete objects that it has never matched. */
#include <string.h>

#include "conf/provision/s3_reader.h"
#include "gateway/s3/base/cors.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/lifecycle.h"
#include "gateway/s3/base/object_key.h"
#include "net/text/text_buffer.h"

#define DECORATION BLANKS "\"'[]" /* that the lists of other languages have around their items */
#define CONFIRMING "A corrected rule deletes the objects that it matches"

static struct arena *arena_of(void *reader)
{
    return &((struct s3_reader *)reader)->out->arena;
}

/* Makes the bucket of the title the present section, and sets *name to a copy of the rule's name. */
static int begin_rule(struct s3_reader *r, S3__Setting setting, char *operands, const char *where, char **name)
{
    const char *bucket = strsep(&operands, BLANKS), *rule = operands != NULL ? operands + strspn(operands, BLANKS) : "";
    const struct s3_declaration *d = s3_find_declaration(r->out, S3_DECLARED_BUCKET, NULL, bucket);
    char *kept_where = NULL;

    if (!s3_is_plain_name(rule))
        return mistake(where, "the section needs a bucket, and then a name for the rule, which has " S3_PLAIN_NAME_RULE);
    if (d == NULL && r->is_full) /* it may be one of the buckets that did not fit */
        return -1;
    if (d == NULL)
        return mistake(where, "the bucket '%.80s' is not declared: add the line [bucket %.80s] above", bucket, bucket);
    size_t count = setting == S3__SETTING__CORS ? d->values->n_cors : d->values->n_lifecycle;

    if (count == 0 && d->settings[setting] != NULL)
        return mistake(where, "%s declares that the bucket has no such rules", d->settings[setting]);
    if (count == S3_DECLARED_RULES_MAX)
        return mistake(where, "at most %u such rules can be declared for a bucket", S3_DECLARED_RULES_MAX);
    r->section = (uint32_t)(d - r->out->items);
    if (s3_keep_text(r, bytes_str(where), &kept_where) != 0 || s3_keep_text(r, bytes_str(rule), name) != 0)
        return -1;
    r->where = kept_where;
    return count == 0 ? s3_declare_setting(r, setting, where) : 0;
}

/* The next item of a list with commas, without the blanks around it; NULL after the last. */
static char *next_item(char **rest)
{
    char *item = strsep(rest, ",");

    if (item == NULL)
        return NULL;
    item += strspn(item, BLANKS);
    for (size_t n = strlen(item); n > 0 && strchr(BLANKS, item[n - 1]) != NULL; n--)
        item[n - 1] = '\0';
    return item;
}

static struct bytes without(const char *characters, struct bytes text)
{
    while (text.n > 0 && strchr(characters, text.p[0]) != NULL)
        text = bytes_of(text.p + 1, text.n - 1);
    while (text.n > 0 && strchr(characters, text.p[text.n - 1]) != NULL)
        text.n--;
    return text;
}

static size_t count_items(const char *list)
{
    size_t count = 1;

    for (const char *comma = list; (comma = strchr(comma, ',')) != NULL; comma++)
        count++;
    return count;
}

/* ---- lifecycle ---- */

enum count { EXPIRE_DAYS, NONCURRENT_DAYS, NONCURRENT_KEPT, UPLOAD_DAYS };

static S3__LifecycleRule *lifecycle_rule_of(void *reader)
{
    const S3__Bucket *values = s3_section_of(reader)->values;

    return values->lifecycle[values->n_lifecycle - 1];
}

static int begin_lifecycle(void *reader, char *operands, const char *where)
{
    struct s3_reader *r = reader;
    S3__LifecycleRule *rule = arena_message(arena_of(r), &s3__lifecycle_rule__descriptor);

    if (rule == NULL)
        return mistake(NULL, "out of memory");
    if (begin_rule(r, S3__SETTING__LIFECYCLE, operands, where, &rule->id) != 0)
        return -1;
    struct s3_declaration *d = s3_section_of(r);
    S3__Bucket *values = d->values;

    for (size_t i = 0; i < values->n_lifecycle; i++)
        if (strcmp(values->lifecycle[i]->id, rule->id) == 0)
            return mistake(where, "'%s' is already declared at %s", rule->id, d->rules[i].where);
    if (values->n_lifecycle == 0) {
        values->lifecycle = arena_array(arena_of(r), S3_DECLARED_RULES_MAX, sizeof(S3__LifecycleRule *));
        d->rules = arena_array(arena_of(r), S3_DECLARED_RULES_MAX, sizeof *d->rules);
    }
    if (values->lifecycle == NULL || d->rules == NULL)
        return mistake(NULL, "out of memory");
    rule->enabled = true;
    rule->has_filter = true;
    d->rules[values->n_lifecycle].where = r->where;
    values->lifecycle[values->n_lifecycle++] = rule;
    return 0;
}

/* The first of a list, without a bucket's address, a leading slash and wildcards. */
static struct bytes prefix_as_meant(const char *text, bool *is_list)
{
    const char *comma = strchr(text, ',');

    *is_list = comma != NULL && ((comma > text && strchr("/*\"'", comma[-1]) != NULL) || comma[1] == ' ');
    struct bytes meant = bytes_of(text, *is_list ? (size_t)(comma - text) : strlen(text));

    if (text[0] == '[' ? text[strlen(text) - 1] == ']' : *is_list)
        meant = without(DECORATION, meant);
    if (meant.n > strlen("s3://") && memcmp(meant.p, "s3://", strlen("s3://")) == 0) {
        size_t n = min_u64(strlen("s3://") + strcspn(meant.p + strlen("s3://"), "/"), meant.n);

        meant = bytes_of(meant.p + n, meant.n - n);
    }
    for (size_t n; meant.n > 0 && (n = meant.p[0] == '/' ? 1 : meant.n > 1 && memcmp(meant.p, "./", 2) == 0 ? 2 : 0) != 0;)
        meant = bytes_of(meant.p + n, meant.n - n);
    meant.n = min_u64(meant.n, strcspn(meant.p, "*"));
    return meant;
}

static void warn_of_prefix(const struct line *l)
{
    bool is_list;
    struct bytes meant = prefix_as_meant(l->value, &is_list);
    const char *star = strchr(l->value, '*');

    if (!is_list && meant.n == strlen(l->value))
        return;
    const char *advice = arena_printf(arena_of(l->reader), "write `prefix = %.*s`%s", (int)meant.n, meant.p,
                                      is_list ? ", and a rule of its own for each further prefix" : "");

    if (star != NULL && !is_list && star[strspn(star, "*/")] != '\0')
        advice = "a rule cannot match the middle or the end of a key, so tag those objects, and use `tags`";
    else if (meant.n == 0 || advice == NULL)
        advice = "for the whole bucket, omit `prefix`";
    config_error(NULL, l->where, "warning: this rule matches only keys that begin with exactly '%s'; %s. " CONFIRMING, l->value,
                 advice);
}

/* A value that is empty by accident, or cut off by a comment, would widen the rule to the whole bucket. */
static int read_prefix(const struct line *l)
{
    struct bytes prefix = bytes_str(l->value);

    if (prefix.n == 0 || s3_key_error(l->value) != S3_OK)
        return mistake(l->where, "`prefix` needs 1 to %u bytes of UTF-8; omit it for the whole bucket", S3_KEY_MAX);
    warn_of_prefix(l);
    return s3_keep_text(l->reader, prefix, &lifecycle_rule_of(l->reader)->prefix);
}

static void warn_of_tags(const struct line *l, const S3__LifecycleRule *rule)
{
    struct text_buffer meant = {0};
    const S3__Pair *odd = NULL;

    for (size_t i = 0; i < rule->n_tags; i++) {
        const S3__Pair *tag = rule->tags[i];
        struct bytes name = without(DECORATION "{}", bytes_str(tag->name)), value = without(DECORATION "{}", bytes_str(tag->value));

        if (odd == NULL && (name.n != strlen(tag->name) || value.n != strlen(tag->value)))
            odd = tag;
        text_printf(&meant, "%s%.*s=%.*s", i != 0 ? ", " : "", (int)name.n, name.p, (int)value.n, value.p);
    }
    if (odd != NULL && !meant.failed)
        config_error(
            NULL, l->where,
            "warning: this rule matches only objects whose tag '%s' has exactly the value '%s'; write `tags = %s`. " CONFIRMING,
            odd->name, odd->value, meant.data);
    text_release(&meant);
}

static int read_tags(const struct line *l)
{
    S3__LifecycleRule *rule = lifecycle_rule_of(l->reader);
    char *rest = l->value, *value;

    if (count_items(l->value) > S3_RULE_TAGS_MAX || s3_key_error(l->value) == S3_INVALID_URI)
        return mistake(l->where, "a rule has at most %u tags, in UTF-8", S3_RULE_TAGS_MAX);
    rule->tags = arena_array(arena_of(l->reader), S3_RULE_TAGS_MAX, sizeof(S3__Pair *));
    while ((value = next_item(&rest)) != NULL) {
        S3__Pair *tag = arena_message(arena_of(l->reader), &s3__pair__descriptor);
        const char *name = strsep(&value, "=");

        if (value == NULL || name[0] == '\0')
            return mistake(l->where, "`tags` must be a list such as kind=log, keep=no");
        if (rule->tags == NULL || tag == NULL)
            return mistake(NULL, "out of memory");
        if (s3_keep_text(l->reader, bytes_str(name), &tag->name) != 0 ||
            s3_keep_text(l->reader, bytes_str(value), &tag->value) != 0)
            return -1;
        rule->tags[rule->n_tags++] = tag;
    }
    warn_of_tags(l, rule);
    return 0;
}

static int read_count(const struct line *l)
{
    S3__LifecycleRule *rule = lifecycle_rule_of(l->reader);
    uint32_t *const counts[] = {[EXPIRE_DAYS] = &rule->expiry_days,
                                [NONCURRENT_DAYS] = &rule->noncurrent_days,
                                [NONCURRENT_KEPT] = &rule->noncurrent_kept,
                                [UPLOAD_DAYS] = &rule->upload_days};
    uint64_t count = 0;
    int rc = line_read_number(l, 1, l->setting->detail == NONCURRENT_KEPT ? S3_KEPT_VERSIONS_MAX : INT32_MAX, &count);

    *counts[l->setting->detail] = (uint32_t)count;
    return rc;
}

static int read_expire_markers(const struct line *l)
{
    return s3_read_switch(l, &lifecycle_rule_of(l->reader)->expires_markers);
}

static int read_expire_existing(const struct line *l)
{
    const struct s3_declaration *d = s3_section_of(l->reader);

    return line_read_switch(l, &d->rules[d->values->n_lifecycle - 1].expires_existing);
}

static int end_lifecycle(void *reader)
{
    const S3__LifecycleRule *rule = lifecycle_rule_of(reader);
    const char *where = ((struct s3_reader *)reader)->where;

    if (rule->noncurrent_kept != 0 && rule->noncurrent_days == 0)
        return mistake(where, "`noncurrentKept` needs `noncurrentDays`");
    if (rule->expiry_days == 0 && rule->noncurrent_days == 0 && rule->upload_days == 0 && !rule->expires_markers)
        return mistake(where, "a rule needs `expireDays`, `noncurrentDays`, `uploadDays` or `expireMarkers`");
    if (rule->expiry_days != 0 && rule->expires_markers)
        return mistake(where, "a rule has only one of `expireDays` and `expireMarkers`");
    if (rule->n_tags != 0 && (rule->upload_days != 0 || rule->expires_markers))
        return mistake(where, "uploads and delete markers can be filtered only by prefix");
    return 0;
}

static const struct setting lifecycle_settings[] = {
    {"prefix", read_prefix, 0, SETTING_ONCE},
    {"tags", read_tags, 0, SETTING_ONCE},
    {"expireDays", read_count, EXPIRE_DAYS, SETTING_ONCE},
    {"noncurrentDays", read_count, NONCURRENT_DAYS, SETTING_ONCE},
    {"noncurrentKept", read_count, NONCURRENT_KEPT, SETTING_ONCE},
    {"uploadDays", read_count, UPLOAD_DAYS, SETTING_ONCE},
    {"expireMarkers", read_expire_markers, 0, SETTING_ONCE},
    {"expireExisting", read_expire_existing, 0, SETTING_ONCE},
    {0},
};
const struct section_kind s3_lifecycle_section = {"lifecycle", "BUCKET NAME", begin_lifecycle, end_lifecycle, lifecycle_settings};

/* ---- CORS ---- */

enum list { ORIGINS, METHODS, HEADERS, EXPOSED };

static S3__CorsRule *cors_rule_of(void *reader)
{
    const S3__Bucket *values = s3_section_of(reader)->values;

    return values->cors[values->n_cors - 1];
}

static int begin_cors(void *reader, char *operands, const char *where)
{
    S3__CorsRule *rule = arena_message(arena_of(reader), &s3__cors_rule__descriptor);

    if (rule == NULL)
        return mistake(NULL, "out of memory");
    if (begin_rule(reader, S3__SETTING__CORS, operands, where, &rule->id) != 0)
        return -1;
    S3__Bucket *values = s3_section_of(reader)->values;

    if (values->n_cors == 0)
        values->cors = arena_array(arena_of(reader), S3_DECLARED_RULES_MAX, sizeof(S3__CorsRule *));
    if (values->cors == NULL)
        return mistake(NULL, "out of memory");
    values->cors[values->n_cors++] = rule;
    return 0;
}

/* Takes quotes and brackets from an item, and a final slash from an origin.  No browser sends those.  An IPv6 address keeps its
 * bracket, and an item that has nothing else stays as it is. */
static char *undecorated(const struct line *l, char *item)
{
    struct bytes bare = without(DECORATION, bytes_str(item));

    if (memchr(bare.p, '[', bare.n) != NULL && memchr(bare.p, ']', bare.n) == NULL && bare.p[bare.n] == ']')
        bare.n++;
    if (l->setting->detail == ORIGINS && bare.n > 1 && bare.p[bare.n - 1] == '/' && bare.p[bare.n - 2] != '/')
        bare.n--;
    if (bare.n == 0)
        return item;
    item += bare.p - item;
    item[bare.n] = '\0';
    return item;
}

/* A pattern that begins with * may have any scheme, and a sandboxed page has the origin null. */
static void warn_of_origin(const struct line *l, const char *origin)
{
    const char *separator = strstr(origin, "://"), *host = separator != NULL ? separator + strlen("://") : origin;
    bool lacks_scheme = separator == NULL && origin[0] != '*' && strcmp(origin, "null") != 0;
    int length = (int)(strchrnul(host, '/') - origin);

    if (separator == NULL && strncmp(origin, "http", strlen("http")) == 0 && strchr(origin, '*') != NULL)
        return;
    if (lacks_scheme || origin[length] != '\0')
        config_error(NULL, l->where,
                     "warning: no browser sends the origin '%s', because an origin has a scheme and no path; write %s%.*s", origin,
                     lacks_scheme ? "https://" : "", length, origin);
}

static int read_list(const struct line *l)
{
    S3__CorsRule *rule = cors_rule_of(l->reader);
    const struct {
        char ***texts;
        size_t *count;
        bool (*is_valid)(const char *text);
        const char *expected;
    } lists[] =
        {
            [ORIGINS] = {&rule->origins, &rule->n_origins, cors_is_pattern, "origins with at most one * each"},
            [METHODS] = {&rule->methods, &rule->n_methods, cors_is_method, "GET, HEAD, PUT, POST and DELETE"},
            [HEADERS] = {&rule->headers, &rule->n_headers, cors_is_pattern, "names of headers with at most one * each"},
            [EXPOSED] = {&rule->exposed, &rule->n_exposed, cors_is_header_name, "names of headers"},
        },
      *list = &lists[l->setting->detail];
    char **texts = arena_array(arena_of(l->reader), count_items(l->value), sizeof *texts);
    char *rest = l->value;

    if (texts == NULL)
        return mistake(NULL, "out of memory");
    *list->texts = texts;
    for (char *item; (item = next_item(&rest)) != NULL; ++*list->count) {
        item = undecorated(l, item);
        if (item[0] == '\0' || strpbrk(item, BLANKS) != NULL || !list->is_valid(item))
            return mistake(l->where, "`%s` takes %s, separated by commas", l->setting->name, list->expected);
        if (l->setting->detail == ORIGINS)
            warn_of_origin(l, item);
        if (s3_keep_text(l->reader, bytes_str(item), &texts[*list->count]) != 0)
            return -1;
    }
    return 0;
}

static int read_max_age(const struct line *l)
{
    S3__CorsRule *rule = cors_rule_of(l->reader);
    uint64_t seconds = 0;
    int rc = line_read_number(l, 0, INT32_MAX, &seconds);

    rule->has_max_age = true;
    rule->max_age_s = (uint32_t)seconds;
    return rc;
}

static int end_cors(void *reader)
{
    const S3__CorsRule *rule = cors_rule_of(reader);

    if (rule->n_origins == 0 || rule->n_methods == 0)
        return mistake(((struct s3_reader *)reader)->where, "a rule needs `origins` and `methods`");
    return 0;
}

static const struct setting cors_settings[] = {
    {"origins", read_list, ORIGINS, SETTING_ONCE},    {"methods", read_list, METHODS, SETTING_ONCE},
    {"headers", read_list, HEADERS, SETTING_ONCE},    {"exposeHeaders", read_list, EXPOSED, SETTING_ONCE},
    {"maxAgeSeconds", read_max_age, 0, SETTING_ONCE}, {0},
};
const struct section_kind s3_cors_section = {"cors", "BUCKET NAME", begin_cors, end_cors, cors_settings};
