/* Parses and evaluates conditions.  A key has a set of values in a request, which is empty if the key is absent, and has more than
 * one only for s3:RequestObjectTagKeys and for tags whose names differ only in case. */
#include "gateway/s3/auth/policy_conditions.h"

#include <stdio.h>
#include <strings.h>

#include "gateway/s3/base/xml.h"
#include "needle/check.h"
#include "net/auth/whitelist.h"
#include "net/text/ascii.h"

#define MAPPED_BITS       96u /* of ::ffff:0:0/96, in which a whitelist keeps IPv4 */
/* AWS takes a wider network for the public. */
#define PRIVATE_IPV4_BITS 8u
#define PRIVATE_IPV6_BITS 32u

enum test { TEST_EQUALS, TEST_EQUALS_IGNORING_CASE, TEST_LIKE, TEST_SAME, TEST_LESS, TEST_GREATER, TEST_IN_NETWORK, TEST_NULL };

static const struct condition_operator {
    const char *name;
    unsigned types; /* of the keys that it takes */
    enum test test;
    bool is_negated, accepts_same;
} operators[] = {
    {"StringEquals", TYPE_STRING, TEST_EQUALS, false, false},
    {"StringNotEquals", TYPE_STRING, TEST_EQUALS, true, false},
    {"StringEqualsIgnoreCase", TYPE_STRING, TEST_EQUALS_IGNORING_CASE, false, false},
    {"StringNotEqualsIgnoreCase", TYPE_STRING, TEST_EQUALS_IGNORING_CASE, true, false},
    {"StringLike", TYPE_STRING, TEST_LIKE, false, false},
    {"StringNotLike", TYPE_STRING, TEST_LIKE, true, false},
    {.name = "ArnEquals", .types = TYPE_ARN, .test = TEST_LIKE},
    {.name = "ArnNotEquals", .types = TYPE_ARN, .test = TEST_LIKE, .is_negated = true},
    {.name = "ArnLike", .types = TYPE_ARN, .test = TEST_LIKE},
    {.name = "ArnNotLike", .types = TYPE_ARN, .test = TEST_LIKE, .is_negated = true},
    {"NumericEquals", TYPE_NUMBER, TEST_SAME, false, true},
    {"NumericNotEquals", TYPE_NUMBER, TEST_SAME, true, true},
    {"NumericLessThan", TYPE_NUMBER, TEST_LESS, false, false},
    {"NumericLessThanEquals", TYPE_NUMBER, TEST_LESS, false, true},
    {"NumericGreaterThan", TYPE_NUMBER, TEST_GREATER, false, false},
    {"NumericGreaterThanEquals", TYPE_NUMBER, TEST_GREATER, false, true},
    {"DateEquals", TYPE_DATE, TEST_SAME, false, true},
    {"DateNotEquals", TYPE_DATE, TEST_SAME, true, true},
    {"DateLessThan", TYPE_DATE, TEST_LESS, false, false},
    {"DateLessThanEquals", TYPE_DATE, TEST_LESS, false, true},
    {"DateGreaterThan", TYPE_DATE, TEST_GREATER, false, false},
    {"DateGreaterThanEquals", TYPE_DATE, TEST_GREATER, false, true},
    {"Bool", TYPE_BOOL, TEST_EQUALS_IGNORING_CASE, false, false},
    {"IpAddress", TYPE_ADDRESS, TEST_IN_NETWORK, false, false},
    {"NotIpAddress", TYPE_ADDRESS, TEST_IN_NETWORK, true, false},
    {"Null", ~0u, TEST_NULL, false, false},
};

union operand {
    uint64_t number; /* a date is in seconds */
    struct whitelist_entry network;
};

struct condition {
    const struct condition_operator *op;
    bool needs_all; /* of the key's values to pass, which is true of none.  Otherwise one must pass */
    bool if_exists;
    enum condition_key key;
    const char *tag;
    struct strings patterns;
    union operand *operands; /* for each pattern, unless the operator compares texts */
    struct condition *next;
};

/* ---- parsing ---- */

static bool take_prefix(struct bytes *text, struct bytes prefix)
{
    if (text->n < prefix.n || memcmp(text->p, prefix.p, prefix.n) != 0)
        return false;
    *text = bytes_of(text->p + prefix.n, text->n - prefix.n);
    return true;
}

static bool parse_operator(struct policy_parser *p, const char *text, struct condition *c)
{
    struct bytes name = bytes_str(text);
    bool for_all = take_prefix(&name, BYTES_LIT("ForAllValues:"));
    bool for_any = !for_all && take_prefix(&name, BYTES_LIT("ForAnyValue:"));

    for (const struct condition_operator *o = operators; o < operators + ARRAY_LEN(operators); o++) {
        struct bytes rest = name;
        if (!take_prefix(&rest, bytes_str(o->name)))
            continue;
        c->if_exists = take_prefix(&rest, BYTES_LIT("IfExists"));
        if (rest.n != 0 || (o->test == TEST_NULL && (for_all || for_any || c->if_exists)))
            continue;
        c->op = o;
        c->needs_all = for_all || (o->is_negated && !for_any);
        return true;
    }
    return policy_reject(p, "The condition operator \"%.100s\" is not supported.", text);
}

static bool parse_key(struct policy_parser *p, const char *text, struct condition *c)
{
    for (c->key = 0; c->key < CONDITION_KEYS; c->key++) {
        struct bytes name = bytes_str(condition_keys[c->key].name);
        bool names_tag = name.p[name.n - 1] == '/';
        if (!bytes_has_iprefix(bytes_str(text), name) || (text[name.n] != '\0') != names_tag)
            continue;
        if ((condition_keys[c->key].types & c->op->types) == 0)
            return policy_reject(p, "The operator %s does not apply to %.100s.", c->op->name, text);
        if (strstr(text, "${") != NULL)
            break;
        return !names_tag || (c->tag = arena_text(p->arena, bytes_str(text + name.n))) != NULL;
    }
    return policy_reject(p, "The condition key \"%.100s\" is not supported.", text);
}

static bool parse_network(const char *text, struct whitelist_entry *out)
{
    struct whitelist one;
    whitelist_init(&one);
    bool is_valid = whitelist_add(&one, bytes_str(text), NULL) == 0 && one.n == 1;
    if (is_valid)
        *out = one.v[0];
    whitelist_release(&one);
    return is_valid;
}

/* Unix time, a time of ISO 8601, or only its date. */
static bool parse_date(const char *text, uint64_t *unix_s)
{
    char midnight[ISO_TIME_BYTES + 1];
    uint64_t unix_ms;

    if (bytes_u64(bytes_str(text), unix_s))
        return true;
    if (strlen(text) == strlen("2030-01-01")) {
        snprintf(midnight, sizeof midnight, "%.10sT00:00:00Z", text);
        text = midnight;
    }
    if (iso_time_parse(bytes_str(text), &unix_ms) != 0)
        return false;
    *unix_s = unix_ms / 1000;
    return true;
}

static bool parse_operand(struct policy_parser *p, struct condition *c, size_t i)
{
    char *text = c->patterns.v[i];

    switch (c->op->types) {
    case TYPE_ARN:
    case TYPE_STRING:
        if (c->key == CONDITION_COPY_SOURCE && text[0] == '/') /* the header may have it or not */
            c->patterns.v[i]++;
        return pattern_compile(p, c->patterns.v[i], c->op->test == TEST_LIKE);
    case TYPE_NUMBER:
        return bytes_u64(bytes_str(text), &c->operands[i].number) || policy_reject(p, "\"%.100s\" is not a whole number.", text);
    case TYPE_DATE:
        return parse_date(text, &c->operands[i].number) ||
               policy_reject(p, "\"%.100s\" is not a date. Write 2030-03-04T00:00:00Z, 2030-03-04 or Unix seconds.", text);
    case TYPE_ADDRESS:
        return parse_network(text, &c->operands[i].network) ||
               policy_reject(p, "\"%.100s\" is neither an IP address nor a network. Write 192.0.2.1 or 192.0.2.0/24.", text);
    default:
        return strcasecmp(text, "true") == 0 || strcasecmp(text, "false") == 0 ||
               policy_reject(p, "The value of %s must be true or false.", c->op->name);
    }
}

static bool parse_condition(struct policy_parser *p, const char *op, const char *key, json_t *value, struct conditions *all)
{
    struct condition *c = arena_alloc(p->arena, sizeof *c);

    if (c == NULL || !parse_operator(p, op, c) || !parse_key(p, key, c) || !strings_parse(p, value, key, &c->patterns))
        return false;
    if (c->op->types != TYPE_STRING && (c->operands = arena_array(p->arena, c->patterns.count, sizeof *c->operands)) == NULL)
        return false;
    for (size_t i = 0; i < c->patterns.count; i++)
        if (!parse_operand(p, c, i))
            return false;
    c->next = all->first;
    all->first = c;
    all->keys |= KEY_BIT(c->key);
    return true;
}

bool conditions_parse(struct policy_parser *p, json_t *element, struct conditions *out)
{
    const char *op, *key;
    json_t *keys, *value;

    if (element != NULL && !json_is_object(element))
        return policy_reject(p, "Condition must be an object.");
    json_object_foreach (element, op, keys) {
        if (json_object_size(keys) == 0)
            return policy_reject(p, "The condition %.40s must be an object with at least one key.", op);
        json_object_foreach (keys, key, value) {
            if (!parse_condition(p, op, key, value, out))
                return false;
        }
    }
    return true;
}

/* ---- evaluating ---- */

static const struct whitelist_entry all_of_ipv4 = {.ip = {[10] = 0xff, [11] = 0xff}, .bits = MAPPED_BITS};

static bool contains(struct whitelist_entry network, const struct sockaddr *address)
{
    return whitelist_allows(&(struct whitelist){&network, 1}, address);
}

/* An IPv4 address is the same whether it is mapped or not, and is in no IPv6 network, not even in ::/0. */
static bool is_in_network(struct whitelist_entry network, const struct sockaddr *address)
{
    return contains(network, address) && (network.bits >= MAPPED_BITS || !contains(all_of_ipv4, address));
}

static bool matches_operand(const struct condition *c, size_t i, struct bytes value, const struct policy_request *q, bool denies)
{
    enum test test = c->op->test;
    uint64_t number;

    if (test == TEST_IN_NETWORK)
        return is_in_network(c->operands[i].network, q->source);
    bool compares_texts = test == TEST_EQUALS || test == TEST_EQUALS_IGNORING_CASE || test == TEST_LIKE;
    if (compares_texts && denies != c->op->is_negated)
        return pattern_excludes(c->patterns.v[i], value, test == TEST_EQUALS_IGNORING_CASE, q);
    if (compares_texts)
        return pattern_matches(c->patterns.v[i], value, test == TEST_EQUALS_IGNORING_CASE, q);
    if (!bytes_u64(value, &number))
        return false;
    if (number == c->operands[i].number)
        return c->op->accepts_same;
    return test == (number < c->operands[i].number ? TEST_LESS : TEST_GREATER);
}

static bool passes(const struct condition *c, struct bytes value, const struct policy_request *q, bool denies)
{
    for (size_t i = 0; i < c->patterns.count; i++)
        if (matches_operand(c, i, value, q, denies))
            return !c->op->is_negated;
    return c->op->is_negated;
}

/* The name of a condition key ignores case, and that includes the name of its tag, unless the policy compares bytes. */
static struct bytes value_of_tag(const struct policy_tags *tags, const char *name, bool ignores_case, size_t index)
{
    for (size_t i = 0; i < tags->count; i++)
        if ((ignores_case ? bytes_ieq : bytes_eq)(bytes_str(tags->v[i]->name), bytes_str(name)) && index-- == 0)
            return bytes_str(tags->v[i]->value);
    return BYTES_NONE;
}

/* p == NULL after the last one. */
static struct bytes value_at(const struct condition *c, const struct policy_request *q, size_t i)
{
    if (c->key == CONDITION_REQUEST_TAG_KEYS)
        return i < q->request_tags.count ? bytes_str(q->request_tags.v[i]->name) : BYTES_NONE;
    if (c->tag != NULL)
        return value_of_tag(c->key == CONDITION_EXISTING_TAG ? &q->existing_tags : &q->request_tags, c->tag, !q->compares_bytes, i);
    if (i > 0)
        return BYTES_NONE;
    if (c->key == CONDITION_SOURCE_IP)
        return q->source != NULL ? BYTES_LIT("an address") : BYTES_NONE;
    return q->values[c->key];
}

/* Release 0.3.0 gave a role its name as aws:username, and its bare id as aws:userid.  A condition that shuts a role out by one of
 * those must go on doing so. */
static bool excludes_role(const struct condition *c, const struct policy_request *q, bool denies)
{
    if (q->role_userid == NULL || (KEY_BIT(c->key) & (KEY(USERNAME) | KEY(USERID))) == 0 || denies == c->op->is_negated)
        return false;
    const char *value = c->key == CONDITION_USERNAME ? q->principal : q->principal_id;
    return passes(c, bytes_str(value), q, denies) == denies;
}

static bool holds(const struct condition *c, const struct policy_request *q, bool applies, bool denies)
{
    struct bytes value = applies ? value_at(c, q, 0) : BYTES_NONE;
    bool is_null = value.p == NULL || (value.n == 0 && c->tag == NULL && !q->is_minio) || (q->default_keys & KEY_BIT(c->key)) != 0;
    bool needs_all = c->tag != NULL && !is_null ? !denies : c->needs_all;

    if (c->op->test == TEST_NULL) {
        for (size_t i = 0; i < c->patterns.count; i++)
            if (strcasecmp(c->patterns.v[i], is_null ? "true" : "false") == 0)
                return true;
        return false;
    }
    if (excludes_role(c, q, denies))
        return denies;
    if (is_null && c->if_exists)
        return true;
    for (size_t i = 1; value.p != NULL; value = value_at(c, q, i++))
        if (passes(c, value, q, denies) != needs_all)
            return !needs_all;
    return needs_all;
}

bool conditions_hold(const struct conditions *all, const struct policy_request *q, uint64_t action_keys, bool denies)
{
    for (const struct condition *c = all->first; c != NULL; c = c->next)
        if ((action_keys & q->unknown_keys & KEY_BIT(c->key)) == 0 && !holds(c, q, (action_keys & KEY_BIT(c->key)) != 0, denies))
            return false;
    return true;
}

/* Depending on its operator, a condition turns at its date or a second later. */
uint64_t conditions_last_turn_s(const struct conditions *all, uint64_t unix_s)
{
    uint64_t last_s = 0;

    for (const struct condition *c = all->first; c != NULL; c = c->next) {
        if ((KEY_BIT(c->key) & (KEY(CURRENT_TIME) | KEY(EPOCH_TIME))) == 0 || c->op->test == TEST_NULL)
            continue;
        for (size_t i = 0; i < c->patterns.count; i++)
            if (c->operands[i].number <= unix_s)
                last_s = max_u64(last_s, min_u64(c->operands[i].number + 1, unix_s));
    }
    return last_s;
}

/* ---- the public ---- */

static bool is_private(const struct whitelist_entry *network)
{
    if (network->bits >= MAPPED_BITS && memcmp(network->ip, all_of_ipv4.ip, MAPPED_BITS / 8) == 0)
        return network->bits >= MAPPED_BITS + PRIVATE_IPV4_BITS;
    bool is_unique_local = network->bits >= 7 && (network->ip[0] & 0xfe) == 0xfc; /* fc00::/7 */
    return network->bits >= PRIVATE_IPV6_BITS || is_unique_local;
}

static bool limits_senders(const struct condition *c)
{
    if ((KEY_BIT(c->key) & (KEY(SOURCE_IP) | KEY(USERNAME) | KEY(USERID) | KEY(PRINCIPAL_ARN))) == 0 || c->op->test == TEST_NULL ||
        c->op->is_negated || c->needs_all || c->if_exists)
        return false;
    for (size_t i = 0; i < c->patterns.count; i++)
        if (c->key == CONDITION_SOURCE_IP ? !is_private(&c->operands[i].network)
                                          : !pattern_is_fixed(c->patterns.v[i]) || strcasecmp(c->patterns.v[i], ANONYMOUS_ID) == 0)
            return false;
    return true;
}

bool conditions_limit_senders(const struct conditions *all)
{
    for (const struct condition *c = all->first; c != NULL; c = c->next)
        if (limits_senders(c))
            return true;
    return false;
}
