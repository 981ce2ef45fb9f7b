/* Checks the settings of a role's trust together. */
#include "gateway/s3/auth/trust.h"

#include <stdarg.h>
#include <stdio.h>

#include "gateway/s3/auth/web_token.h"
#include "gateway/s3/base/credentials.h"
#include "needle/err.h"
#include "net/text/ascii.h"

static __attribute__((format(printf, 2, 3))) int reject(char why[TRUST_WHY_MAX], const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    vsnprintf(why, TRUST_WHY_MAX, format, ap);
    va_end(ap);
    return DFS_EINVAL;
}

/* With its keys given, the issuer is only a name, as in old clusters of Kubernetes. */
static int check_issuer(const struct trust_settings *t, const struct trust_names *names, char why[TRUST_WHY_MAX])
{
    if (!web_token_is_claim(t->issuer) || !web_token_is_claim(t->audience) || !web_token_is_claim(t->subject))
        return reject(why, "each of %s, %s and %s needs " WEB_TOKEN_CLAIM_RULE, names->issuer, names->audience, names->subject);
    if (t->has_ca && (t->has_keys || !bytes_has_iprefix(bytes_str(t->issuer), BYTES_LIT("https:"))))
        return reject(why, "%s applies only to keys that are fetched over HTTPS", names->ca);
    const char *fault = t->has_keys ? NULL : web_token_issuer_fault(t->issuer);

    return fault == NULL ? 0 : reject(why, "cannot fetch keys from this %s: %s", names->issuer, fault);
}

int trust_check(const struct trust_settings *t, const struct trust_names *names, char why[TRUST_WHY_MAX])
{
    bool trusts_key = t->key_name[0] != '\0';
    bool trusts_issuer = t->issuer[0] != '\0' || t->audience[0] != '\0' || t->subject[0] != '\0' || t->has_keys || t->has_ca;

    if (trusts_key == trusts_issuer)
        return reject(why, "a role needs either %s with the name of a key, or %s, %s and %s", names->key_name, names->issuer,
                      names->audience, names->subject);
    if (trusts_issuer)
        return check_issuer(t, names, why);
    if (!s3_is_key_name(t->key_name))
        return reject(why, "%s takes the name of a key, which has " S3_KEY_NAME_RULE, names->key_name);
    return 0;
}
