/* The values in a policy: lists of texts, with their wildcards and variables.  Only for policy*.c.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_POLICY_VALUES_H
#define DFS_GATEWAY_S3_AUTH_POLICY_VALUES_H

#include <jansson.h>

#include "gateway/s3/auth/policy.h"
#include "gateway/service/arena.h"

/* A function that takes a parser and returns false has either set `why` or found the arena exhausted. */
struct policy_parser {
    struct arena *arena;
    const char *bucket; /* NULL for the policy of a key or a session */
    char *why;          /* POLICY_WHY_MAX bytes */
    bool has_variables; /* the policy's version does */
    size_t scans;       /* how often all patterns so far may read a text */
    size_t statement;   /* the number of the one that is being parsed, from 1; or 0 */
};

struct strings {
    char **v;
    size_t count;
};

/* Sets `why`, and returns false. */
bool policy_reject(struct policy_parser *p, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* A policy may have a single value wherever it may have an array.  `value` may be NULL. */
size_t element_count(const json_t *value);
json_t *element_at(json_t *value, size_t i);
/* Copies one or more texts to the arena.  Booleans and integers become texts.  `name` is for messages. */
bool strings_parse(struct policy_parser *p, json_t *value, const char *name, struct strings *out);

/* Turns a text into a pattern, in place.  Without has_wildcards, '*' and '?' stand for themselves. */
bool pattern_compile(struct policy_parser *p, char *text, bool has_wildcards);
/* Whether a pattern has neither wildcards nor variables; whether it has a wildcard, has a '*', or ends with one. */
bool pattern_is_fixed(const char *pattern);
bool pattern_has_wildcard(const char *pattern);
bool pattern_has_star(const char *pattern);
bool pattern_ends_with_star(const char *pattern);
/* Whether each of its variables has a value in `q`. */
bool pattern_can_match(const char *pattern, const struct policy_request *q);
/* Writes a text that the pattern matches, in which an x stands for each wildcard.  False: a variable has no value, or the text is
 * too long. */
bool pattern_example(const char *pattern, const struct policy_request *q, char *out, size_t cap);
/* False if the text before the pattern's first wildcard or variable rules out everything that begins with `prefix`. */
bool pattern_fits_prefix(const char *pattern, struct bytes prefix);
/* The variables get their values from `q`.  A pattern with a variable that has no value, or with any if q is NULL, matches
 * nothing. */
bool pattern_matches(const char *pattern, struct bytes text, bool ignores_case, const struct policy_request *q);
/* The same for a value as it is written, in which only '*' and '?' are special.  One of 4 KiB or more matches nothing. */
bool wildcards_match(const char *written, struct bytes text, bool ignores_case);
/* Like pattern_matches(), for a pattern whose match takes access away.  It also tries the values that release 0.3.0 gave to the
 * variables of a role, so that an upgrade widens nobody's rights. */
bool pattern_excludes(const char *pattern, struct bytes text, bool ignores_case, const struct policy_request *q);

#endif
