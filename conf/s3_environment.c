#include "conf/s3_environment.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "conf/config_error.h"
#include "needle/check.h"

#define MINIO_USER "MINIO_ROOT_USER"
#define MINIO_PASSWORD "MINIO_ROOT_PASSWORD"

/* An empty variable counts as unset. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* The Authorization header separates its fields with the excluded characters. */
static bool is_key_id(const char *id)
{
    for (const char *p = id; *p != '\0'; p++)
        if (*p <= ' ' || *p > '~' || strchr("/,:", *p) != NULL)
            return false;
    return strlen(id) <= S3_CREDENTIAL_MAX;
}

static int read_admin_key(struct s3_server_options *o, const char *id_name, const char *secret_name)
{
    o->admin_id = variable(id_name);
    o->admin_secret = variable(secret_name);
    if ((o->admin_id == NULL) != (o->admin_secret == NULL))
        return config_error(NULL, NULL, "the S3 admin key needs both %s and %s, but only one of them is set", id_name, secret_name);
    if (o->admin_id == NULL)
        return 0;
    if (!is_key_id(o->admin_id))
        return config_error(NULL, id_name, "must be at most %u printable ASCII characters, without space, '/', ',' or ':'",
                            S3_CREDENTIAL_MAX);
    if (strlen(o->admin_secret) > S3_CREDENTIAL_MAX)
        return config_error(NULL, secret_name, "must be at most %u bytes long", S3_CREDENTIAL_MAX);
    return 0;
}

/* Sets an option that was not given.  A NULL value sets nothing. */
static int set_default(struct config *c, enum command_id cmd, const char *name, const char *value, const char *where)
{
    if (value == NULL || config_origin(c, name, IN(S3))->value != NULL)
        return 0;
    return option_set_in_section(c, cmd, CMD_S3, name, value, where);
}

static void report_ignored_variables(void)
{
    static const char *const used[] = {MINIO_USER, MINIO_PASSWORD, "MINIO_DOMAIN", "MINIO_REGION"};

    for (char **entry = environ; *entry != NULL; entry++) {
        struct bytes name = bytes_of(*entry, strcspn(*entry, "="));
        bool is_ignored = strncmp(*entry, "MINIO_", strlen("MINIO_")) == 0;

        for (size_t i = 0; i < ARRAY_LEN(used); i++)
            is_ignored &= !bytes_eq(name, bytes_str(used[i]));
        if (is_ignored)
            config_error(NULL, NULL, "the variable %.*s is ignored", BYTES_SHOWN(name, 100));
    }
}

int s3_environment_read(struct config *c, enum command_id cmd)
{
    c->s3.service.acts_as_minio = variable(MINIO_USER) != NULL || variable(MINIO_PASSWORD) != NULL;
    if (!c->again)
        report_ignored_variables();
    int rc = set_default(c, cmd, "domain", variable("MINIO_DOMAIN"), "MINIO_DOMAIN");
    rc |= set_default(c, cmd, "region", variable("MINIO_REGION"), "MINIO_REGION");
    if (!c->s3.service.acts_as_minio)
        return rc | read_admin_key(&c->s3, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
    rc |= set_default(c, cmd, "port", "9000", MINIO_USER);
    return rc | read_admin_key(&c->s3, MINIO_USER, MINIO_PASSWORD);
}
