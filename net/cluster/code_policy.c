/* Parses and checks the code of a policy, and derives its placement. */
#include "net/cluster/code_policy.h"

#include <stdio.h>

#include "net/text/ascii.h"

static const struct {
    const char *name, *one, *many;
} domains[FAILURE_DOMAINS] = {
    [DOMAIN_HOST] = {"host", "host", "hosts"},
    [DOMAIN_RACK] = {"rack", "rack", "racks"},
    [DOMAIN_DATA_CENTER] = {"dc", "data center", "data centers"},
};

bool code_policy_parse(struct bytes text, struct code_policy *out)
{
    size_t plus = 0;
    uint64_t k, m;

    if (bytes_eq(text, BYTES_LIT("none"))) {
        *out = (struct code_policy){0};
        return true;
    }
    while (plus < text.n && text.p[plus] != '+' && text.p[plus] != ' ') /* a URL turns an unescaped plus sign into a space */
        plus++;
    if (plus == text.n || !bytes_u64(bytes_of(text.p, plus), &k) || !bytes_u64(bytes_of(text.p + plus + 1, text.n - plus - 1), &m))
        return false;
    if (k < 2 || m < 1 || k > CODE_POLICY_SHARDS_MAX || m > CODE_POLICY_SHARDS_MAX - k)
        return false;
    *out = (struct code_policy){(uint8_t)k, (uint8_t)m, (uint8_t)m, DOMAIN_HOST, CODE_POLICY_QUIET_S};
    return true;
}

bool code_policy_is_valid(const struct code_policy *p)
{
    if (p->k == 0)
        return code_policy_equal(p, &(struct code_policy){0});
    return p->k >= 2 && (unsigned)p->k + p->m <= CODE_POLICY_SHARDS_MAX && p->survive >= 1 && p->survive <= p->m &&
           p->domain < FAILURE_DOMAINS;
}

bool code_policy_equal(const struct code_policy *a, const struct code_policy *b)
{
    return a->k == b->k && a->m == b->m && a->survive == b->survive && a->domain == b->domain && a->quiet_s == b->quiet_s;
}

struct code_name code_name(unsigned k, unsigned m)
{
    struct code_name name = {"none"};

    if (k != 0)
        snprintf(name.text, sizeof name.text, "%u+%u", (unsigned)(uint8_t)k, (unsigned)(uint8_t)m);
    return name;
}

uint32_t code_policy_shards_per_domain(const struct code_policy *p)
{
    return (uint32_t)p->m / p->survive;
}

uint32_t code_policy_domains(const struct code_policy *p)
{
    uint32_t each = code_policy_shards_per_domain(p);

    return ((uint32_t)p->k + p->m + each - 1) / each;
}

/* With two parity shards the data survives the loss of any two disks, so the stubs must too. */
uint32_t code_policy_replicas(const struct code_policy *p)
{
    return p->m > 1 && p->survive == 1 ? 3 : p->survive + 1u;
}

bool failure_domain_parse(struct bytes text, uint8_t *out)
{
    for (unsigned domain = 0; domain < FAILURE_DOMAINS; domain++) {
        if (bytes_eq(text, bytes_str(domains[domain].name))) {
            *out = (uint8_t)domain;
            return true;
        }
    }
    return false;
}

const char *failure_domain_name(enum failure_domain domain)
{
    return domains[domain].name;
}

const char *failure_domain_noun(enum failure_domain domain, uint64_t count)
{
    return count == 1 ? domains[domain].one : domains[domain].many;
}
