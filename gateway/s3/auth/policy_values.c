/* A pattern is its text with one byte for each wildcard and variable.  UTF-8 does not use these bytes, so a '*' that comes from
 * ${*} or from the name of a key is never taken for a wildcard. */
#include "gateway/s3/auth/policy_values.h"

#include <stdarg.h>
#include <stdio.h>

#include "gateway/s3/base/s3_options.h"
#include "needle/check.h"
#include "net/text/ascii.h"

#define ANY_TEXT      "\xff"
#define ANY_CHARACTER "\xfe"
#define USERNAME      "\xfd"
#define USERID        "\xfc"
#define VARIABLES     USERNAME USERID
#define MARKS         ANY_TEXT ANY_CHARACTER VARIABLES

/* Of all patterns together.  Each scan may read every byte of a key or header, on the gateway's loop. */
#define SCANS_MAX          512u
#define VARIABLE_BYTES_MAX S3_CREDENTIAL_MAX
#define EXPANDED_MAX       4096u

bool policy_reject(struct policy_parser *p, const char *fmt, ...)
{
    va_list ap;
    size_t used = 0;

    if (p->statement != 0)
        used = (size_t)snprintf(p->why, POLICY_WHY_MAX, "Statement %zu: ", p->statement);
    va_start(ap, fmt);
    vsnprintf(p->why + used, POLICY_WHY_MAX - used, fmt, ap);
    va_end(ap);
    return false;
}

size_t element_count(const json_t *value)
{
    return json_is_array(value) ? json_array_size(value) : value != NULL;
}

json_t *element_at(json_t *value, size_t i)
{
    return json_is_array(value) ? json_array_get(value, i) : value;
}

bool strings_parse(struct policy_parser *p, json_t *value, const char *name, struct strings *out)
{
    if ((out->count = element_count(value)) == 0)
        return policy_reject(p, "A statement has no value for %.100s.", name);
    if ((out->v = arena_array(p->arena, out->count, sizeof *out->v)) == NULL)
        return false;
    for (size_t i = 0; i < out->count; i++) {
        const json_t *e = element_at(value, i);
        const char *text = json_is_true(e) ? "true" : json_is_false(e) ? "false" : json_string_value(e);
        if (text == NULL && !json_is_integer(e))
            return policy_reject(p, "%.100s must be a string or an array of strings.", name);
        out->v[i] = text != NULL ? arena_text(p->arena, bytes_str(text))
                                 : arena_printf(p->arena, "%" JSON_INTEGER_FORMAT, json_integer_value(e));
        if (out->v[i] == NULL)
            return false;
    }
    return true;
}

/* ---- compiling ---- */

/* Moves *text past the variable that it begins with, and returns the byte for that.  0: the variable is rejected. */
static char take_variable(struct policy_parser *p, const char **text)
{
    static const struct {
        const char *name, *byte;
    } variables[] = {{"${aws:username}", USERNAME}, {"${aws:userid}", USERID}, {"${*}", "*"}, {"${?}", "?"}, {"${$}", "$"}};

    if (!p->has_variables) {
        policy_reject(p, "Policy variables need the Version 2012-10-17.");
        return 0;
    }
    for (size_t i = 0; i < ARRAY_LEN(variables); i++) {
        if (bytes_has_iprefix(bytes_str(*text), bytes_str(variables[i].name))) {
            *text += strlen(variables[i].name);
            return variables[i].byte[0];
        }
    }
    policy_reject(p, "The only supported variables are ${aws:username} and ${aws:userid}, unlike in \"%.100s\".", *text);
    return 0;
}

static size_t expanded_bytes(const char *pattern, const char *end)
{
    size_t bytes = 0;
    for (; pattern < end; pattern++)
        bytes += strchr(VARIABLES, *pattern) != NULL ? VARIABLE_BYTES_MAX : 1;
    return bytes;
}

/* The parts between two '*' are searched for.  That takes one scan of the text for all of them, and one more for each byte of a
 * part with a '?'. */
static size_t count_scans(const char *pattern)
{
    const char *star = strchr(pattern, ANY_TEXT[0]), *next;
    size_t scans = star != strrchr(pattern, ANY_TEXT[0]);

    for (; star != NULL && (next = strchr(star + 1, ANY_TEXT[0])) != NULL; star = next)
        if (memchr(star, ANY_CHARACTER[0], (size_t)(next - star)) != NULL)
            scans += expanded_bytes(star + 1, next);
    return scans;
}

static char mark_of(char c)
{
    return c == '*' ? ANY_TEXT[0] : c == '?' ? ANY_CHARACTER[0] : c;
}

bool pattern_compile(struct policy_parser *p, char *text, bool has_wildcards)
{
    char *w = text;
    for (const char *c = text; *c != '\0'; w++) {
        if (c[0] != '$' || c[1] != '{') {
            *w = has_wildcards ? mark_of(*c) : *c;
            c++;
        } else if ((*w = take_variable(p, &c)) == 0) {
            return false;
        }
    }
    *w = '\0';
    if (strpbrk(text, VARIABLES) != NULL && expanded_bytes(text, w) >= EXPANDED_MAX)
        return policy_reject(p, "A value with variables is too long.");
    if ((p->scans += count_scans(text)) > SCANS_MAX)
        return policy_reject(p,
                             "A policy may have %u patterns with more than one *. Text between two * that contains a ? counts as "
                             "one more for each byte.",
                             SCANS_MAX);
    return true;
}

bool pattern_is_fixed(const char *pattern)
{
    return strpbrk(pattern, MARKS) == NULL;
}

bool pattern_has_wildcard(const char *pattern)
{
    return strpbrk(pattern, ANY_TEXT ANY_CHARACTER) != NULL;
}

bool pattern_has_star(const char *pattern)
{
    return strchr(pattern, ANY_TEXT[0]) != NULL;
}

bool pattern_ends_with_star(const char *pattern)
{
    return pattern[0] != '\0' && pattern[strlen(pattern) - 1] == ANY_TEXT[0];
}

/* ---- matching ---- */

static bool is_continuation(char c, bool by_bytes)
{
    return !by_bytes && (c & 0xc0) == 0x80;
}

static const char *after_character(const char *text, const char *end, bool by_bytes)
{
    do
        text++;
    while (text < end && is_continuation(*text, by_bytes));
    return text;
}

/* The end of the text that has as many characters as the pattern, or all of a shorter text. */
static const char *tail_for(const char *pattern, const char *text, const char *end, bool by_bytes)
{
    for (; *pattern != '\0' && end > text; pattern++) {
        if (is_continuation(*pattern, by_bytes))
            continue;
        do
            end--;
        while (end > text && is_continuation(*end, by_bytes));
    }
    return end;
}

/* '*' is any text, and '?' one character of UTF-8.  A mismatch returns only to the latest '*', because whatever an earlier one
 * could absorb, that one can too.  Only the names of actions, which are short, ignore case and have wildcards. */
static bool matches(const char *pattern, const char *text, const char *end, bool ignores_case, bool by_bytes)
{
    const char *after_star = NULL, *resumed = NULL;
    while (text < end) {
        if (*pattern == ANY_TEXT[0]) {
            size_t literal = strcspn(++pattern, ANY_TEXT ANY_CHARACTER);

            after_star = NULL;
            if (!pattern_has_star(pattern)) {
                text = tail_for(pattern, text, end, by_bytes);
            } else if (ignores_case || pattern[literal] != ANY_TEXT[0]) {
                after_star = pattern;
                resumed = text;
            } else if ((text = memmem(text, (size_t)(end - text), pattern, literal)) == NULL) {
                return false;
            }
        } else if (*pattern == ANY_CHARACTER[0]) {
            pattern++;
            text = after_character(text, end, by_bytes);
        } else if (*pattern != '\0' && (ignores_case ? ascii_lower(*pattern) == ascii_lower(*text) : *pattern == *text)) {
            pattern++;
            text++;
        } else if (after_star != NULL) {
            pattern = after_star;
            text = resumed = after_character(resumed, end, by_bytes);
        } else {
            return false;
        }
    }
    return pattern[strspn(pattern, ANY_TEXT)] == '\0';
}

static const char *value_of_variable(char variable, const struct policy_request *q)
{
    if (q == NULL)
        return NULL;
    if (variable == USERNAME[0])
        return q->role_userid != NULL && !q->is_named_as_key ? NULL : policy_user_name(q);
    return q->role_userid != NULL ? q->role_userid : policy_user_id(q);
}

static bool expand(const char *pattern, const struct policy_request *q, char out[EXPANDED_MAX])
{
    for (; *pattern != '\0'; pattern++) {
        if (strchr(VARIABLES, *pattern) == NULL) {
            *out++ = *pattern;
            continue;
        }
        const char *value = value_of_variable(*pattern, q);
        if (value == NULL || strlen(value) > VARIABLE_BYTES_MAX || !pattern_is_fixed(value))
            return false;
        out = mempcpy(out, value, strlen(value));
    }
    *out = '\0';
    return true;
}

bool pattern_can_match(const char *pattern, const struct policy_request *q)
{
    char expanded[EXPANDED_MAX];
    return strpbrk(pattern, VARIABLES) == NULL || expand(pattern, q, expanded);
}

bool pattern_example(const char *pattern, const struct policy_request *q, char *out, size_t cap)
{
    char expanded[EXPANDED_MAX];

    if (strlen(pattern) >= sizeof expanded || !expand(pattern, q, expanded) || (size_t)snprintf(out, cap, "%s", expanded) >= cap)
        return false;
    while ((out = strpbrk(out, MARKS)) != NULL)
        *out = 'x';
    return true;
}

bool pattern_fits_prefix(const char *pattern, struct bytes prefix)
{
    return memcmp(pattern, prefix.p, min_u64(strcspn(pattern, MARKS), prefix.n)) == 0;
}

/* Most resources of a long policy differ from the request before their first mark.  The marks are the highest bytes. */
static bool differs_early(const char *pattern, struct bytes text)
{
    size_t i = 0;

    while (i < text.n && pattern[i] == text.p[i] && pattern[i] != '\0' && (uint8_t)pattern[i] < (uint8_t)USERID[0])
        i++;
    return i < text.n && (uint8_t)pattern[i] < (uint8_t)USERID[0];
}

bool pattern_matches(const char *pattern, struct bytes text, bool ignores_case, const struct policy_request *q)
{
    char expanded[EXPANDED_MAX];
    if (!ignores_case && differs_early(pattern, text))
        return false;
    if (strpbrk(pattern, VARIABLES) != NULL) {
        if (!expand(pattern, q, expanded))
            return false;
        pattern = expanded;
    }
    return matches(pattern, text.p, text.p + text.n, ignores_case, q != NULL && q->compares_bytes);
}

bool wildcards_match(const char *written, struct bytes text, bool ignores_case)
{
    char pattern[EXPANDED_MAX];
    size_t n = strlen(written);

    if (n >= sizeof pattern)
        return false;
    for (size_t i = 0; i <= n; i++)
        pattern[i] = mark_of(written[i]);
    return pattern_matches(pattern, text, ignores_case, NULL);
}

bool pattern_excludes(const char *pattern, struct bytes text, bool ignores_case, const struct policy_request *q)
{
    if (pattern_matches(pattern, text, ignores_case, q))
        return true;
    if (q == NULL || q->role_userid == NULL || strpbrk(pattern, VARIABLES) == NULL)
        return false;
    const struct policy_request as_key = {.principal = q->principal, .principal_id = q->principal_id};
    return pattern_matches(pattern, text, ignores_case, &as_key);
}
