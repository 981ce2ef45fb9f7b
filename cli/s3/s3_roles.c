#include "cli/s3/s3_roles.h"

#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "cli/s3/command_run.h"
#include "conf/option.h"
#include "gateway/s3/auth/policy.h"
#include "gateway/s3/auth/policy_input.h"
#include "gateway/s3/auth/role_arn.h"
#include "gateway/s3/auth/trust.h"
#include "gateway/s3/auth/web_token.h"
#include "gateway/s3/base/call.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/s3_options.h"
#include "needle/err.h"
#include "net/http/http_foreign.h"

static int get_key(struct command_run *run, const S3__AccessKey **out)
{
    return COMMAND_ADMIN(run, s3_admin_get_named_key, run->key_name, (S3__AccessKey **)out);
}

/* ---- dfs s3 policy ---- */

static int show_policy(struct command_run *run)
{
    const S3__AccessKey *key = NULL;
    int rc = get_key(run, &key);

    if (rc != 0)
        return rc;
    jsonw_put_str(&run->json, "Key", key->name);
    jsonw_put_str(&run->json, "Policy", key->policy);
    if (!run->options->json)
        puts(key->policy[0] != '\0' ? key->policy : "none");
    return 0;
}

static void warn(void *, const char *sentences)
{
    tool_complain("s3 policy", "warning: %s", sentences);
}

static int read_policy(struct command_run *run, struct bytes *text)
{
    struct policy *policy = NULL;
    char why[POLICY_WHY_MAX] = "The memory has run out.";
    int rc = command_read_file(run, run->file, POLICY_TEXT_MAX, text);

    if (rc != 0)
        return rc;
    *text = bytes_str(policy_input_clean(&run->arena, (char *)text->p));
    if (text->p == NULL)
        return command_fail(run, DFS_ENOMEM, "out of memory");
    if ((rc = policy_parse(*text, NULL, &policy, why)) != 0)
        return command_fail(run, rc, "the policy in '%s' is rejected. %s", run->file, why);
    if (policy_warning(policy) != NULL)
        warn(NULL, policy_warning(policy));
    policy_input_warn(text->p, warn, NULL);
    policy_free(policy);
    return 0;
}

static int set_policy(struct command_run *run)
{
    struct bytes text = BYTES_LIT("");
    S3__Result *result;
    int rc;

    if (strcmp(run->file, "none") != 0 && (rc = read_policy(run, &text)) != 0)
        return rc;
    run->client.admin.first_contact_ms = run->options->timeout_ms; /* the cluster may have been started just now */
    if ((rc = COMMAND_ADMIN(run, s3_admin_set_key_policy, run->key_name, text.p, &result)) != 0)
        return rc;
    run->has_changed = true;
    jsonw_put_str(&run->json, "Key", run->key_name);
    jsonw_put_str(&run->json, "Policy", text.p);
    if (!run->options->json)
        printf("'%s' now has %s policy\n", run->key_name, text.n != 0 ? "this" : "no");
    return 0;
}

int tool_s3_policy(const struct tool_options *o, int argc, char **argv)
{
    static const char tool[] = "s3 policy";

    if (argc != 1 && argc != 2)
        return tool_usage(tool, "expected the name of a key or role, and a file with its policy or `none`");
    struct command_run run = {.options = o, .key_name = argv[0], .file = argc == 2 ? argv[1] : NULL};
    if (!s3_is_key_name(run.key_name))
        return tool_usage(tool, "the name of a key has " S3_KEY_NAME_RULE);
    return command_run_step(tool, &run, argc == 2 ? set_policy : show_policy);
}

/* ---- dfs s3 role ---- */

static void report_role(struct command_run *run, const S3__AccessKey *role, bool trusts_removed_key)
{
    const S3__Trust *trust = role->trust;
    char arn[sizeof ARN_OF_ROLE + S3_CREDENTIAL_MAX];

    snprintf(arn, sizeof arn, ARN_OF_ROLE "%s", role->name);
    jsonw_put_str(&run->json, "Name", role->name);
    jsonw_put_str(&run->json, "Arn", arn);
    jsonw_put_str(&run->json, "Trust", trust->key_name);
    jsonw_put_bool(&run->json, "TrustsRemovedKey", trusts_removed_key);
    jsonw_put_str(&run->json, "Issuer", trust->issuer);
    jsonw_put_str(&run->json, "Audience", trust->audience);
    jsonw_put_str(&run->json, "Subject", trust->subject);
    if (run->options->json)
        return;
    if (trust->key_name[0] != '\0')
        printf("%s trusts the key '%s'%s\n", arn, trust->key_name, trusts_removed_key ? ", which has been removed" : "");
    else
        printf("%s trusts the issuer %s for the audience '%s' and the subject '%s'\n", arn, trust->issuer, trust->audience,
               trust->subject);
}

static int read_trust(struct command_run *run, S3__Trust *trust)
{
    const struct tool_options *o = run->options;
    struct key_set keys = {0};
    struct bytes text = BYTES_LIT("");
    const char *path = o->jwks[0] != '\0' ? o->jwks : o->issuer_ca, *fault = NULL;
    int rc = path[0] != '\0' ? command_read_file(run, path, path == o->jwks ? KEY_SET_TEXT_MAX : ISSUER_CA_MAX, &text) : 0;

    if (rc != 0)
        return rc;
    if (o->jwks[0] != '\0' && (fault = key_set_parse(&run->arena, text, &keys)) != NULL)
        return command_fail(run, DFS_EINVAL, "'%s' %s", path, fault);
    if (o->issuer_ca[0] != '\0' && (fault = foreign_ca_error(text.p)) != NULL)
        return command_fail(run, DFS_EINVAL, "cannot use the certificates in '%s': %s", path, fault);
    trust->key_name = (char *)o->trust;
    trust->issuer = (char *)o->issuer;
    trust->audience = (char *)o->audience;
    trust->subject = (char *)o->subject;
    trust->public_keys = keys.v;
    trust->n_public_keys = keys.count;
    if (o->issuer_ca[0] != '\0')
        trust->ca = (char *)text.p;
    return 0;
}

static int put_role(struct command_run *run, bool replaces)
{
    S3__AccessKey role = S3__ACCESS_KEY__INIT;
    S3__Trust trust = S3__TRUST__INIT;
    int rc = read_trust(run, &trust);

    if (rc != 0)
        return rc;
    run->client.admin.first_contact_ms = run->options->timeout_ms; /* the cluster may have been started just now */
    role.name = (char *)run->key_name;
    role.trust = &trust;
    rc = COMMAND_ADMIN(run, s3_admin_put_role, &role, replaces ? S3_KEY_REPLACES : 0);
    if (rc == DFS_EEXIST)
        return command_fail(run, rc, "a key or role '%s' already exists; `dfs s3 role set` changes whom a role trusts", role.name);
    run->has_changed = rc == 0 && replaces; /* later deletions must carry its new stamp */
    if (rc == 0)
        report_role(run, &role, false);
    return rc;
}

static int create_role(struct command_run *run)
{
    return put_role(run, false);
}

static int change_role(struct command_run *run)
{
    return put_role(run, true);
}

static int remove_role(struct command_run *run)
{
    const S3__AccessKey *role = NULL;
    int rc = get_key(run, &role);

    if (rc == DFS_ENOTFOUND || (rc == 0 && role->trust == NULL))
        return command_fail(run, DFS_ENOTFOUND, "there is no role '%s'", run->key_name);
    if (rc == 0 && (rc = command_remove_key(run)) == 0 && !run->options->json)
        printf("removed the role '%s', and ended its sessions\n", run->key_name);
    return rc;
}

static bool has_number(const S3__Result *keys, uint64_t number)
{
    for (size_t i = 0; i < keys->n_access_keys; i++)
        if (keys->access_keys[i]->number == number)
            return true;
    return false;
}

static int list_roles(struct command_run *run)
{
    S3__Result *keys = NULL;
    int rc = COMMAND_ADMIN(run, s3_admin_list_keys, &keys);

    if (rc != 0)
        return rc;
    jsonw_put_array(&run->json, "Roles");
    for (size_t i = 0; i < keys->n_access_keys; i++) {
        const S3__Trust *trust = keys->access_keys[i]->trust;

        if (trust == NULL)
            continue;
        jsonw_object(&run->json);
        report_role(run, keys->access_keys[i], trust->key_name[0] != '\0' && !has_number(keys, trust->key));
        jsonw_object_end(&run->json);
    }
    jsonw_array_end(&run->json);
    return 0;
}

static bool has_web_options(const struct tool_options *o)
{
    return o->issuer[0] != '\0' || o->audience[0] != '\0' || o->subject[0] != '\0' || o->jwks[0] != '\0' || o->issuer_ca[0] != '\0';
}

/* Returns 0, or 2 after a message. */
static int check_trust(const char *tool, const struct tool_options *o)
{
    static const struct trust_names names = {"-trust", "-issuer", "-audience", "-subject", "-ca"};
    struct trust_settings settings = {.key_name = o->trust,
                                      .issuer = o->issuer,
                                      .audience = o->audience,
                                      .subject = o->subject,
                                      .has_keys = o->jwks[0] != '\0',
                                      .has_ca = o->issuer_ca[0] != '\0'};
    char why[TRUST_WHY_MAX];

    return trust_check(&settings, &names, why) == 0 ? 0 : tool_usage(tool, why);
}

int tool_s3_role(const struct tool_options *o, int argc, char **argv)
{
    static const char tool[] = "s3 role";
    struct command_run run = {.options = o, .key_name = argc == 2 ? argv[1] : NULL};
    bool is_new = argc == 2 && command_is_verb(argv[0], "new"), is_set = argc == 2 && strcmp(argv[0], "set") == 0;
    bool lists = argc == 1 && command_is_verb(argv[0], "list"), removes = argc == 2 && command_is_verb(argv[0], "remove");

    if (!is_new && !is_set && !lists && !removes)
        return tool_usage(tool, "expected `new NAME`, `set NAME`, `list` or `remove NAME`");
    if (!lists && (!s3_is_plain_name(run.key_name) || strcmp(run.key_name, S3_ADMIN_NAME) == 0))
        return tool_usage(tool, "the name of a role has " S3_PLAIN_NAME_RULE ", and is not '" S3_ADMIN_NAME "'");
    if ((lists || removes) && (o->trust[0] != '\0' || has_web_options(o)))
        return tool_usage(tool, "these options apply only to `dfs s3 role new` and `dfs s3 role set`");
    if (lists || removes)
        return command_run_step(tool, &run, lists ? list_roles : remove_role);
    int status = check_trust(tool, o);
    return status != 0 ? status : command_run_step(tool, &run, is_new ? create_role : change_role);
}
