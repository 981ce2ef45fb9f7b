/* The rules for whom a role may be told to trust, which `dfs s3 role` and the declarations share.  Pure; any thread. */
#ifndef DFS_GATEWAY_S3_AUTH_TRUST_H
#define DFS_GATEWAY_S3_AUTH_TRUST_H

#define TRUST_WHY_MAX 256u

/* What an operator has given.  A text that was omitted is "". */
struct trust_settings {
    const char *key_name, *issuer, *audience, *subject;
    bool has_keys, has_ca;
};

/* How the operator spells those settings, such as "-issuer". */
struct trust_names {
    const char *key_name, *issuer, *audience, *subject, *ca;
};

/* Returns 0, or DFS_EINVAL with a message in `why`. */
int trust_check(const struct trust_settings *t, const struct trust_names *names, char why[TRUST_WHY_MAX]);

#endif
