#include "conf/s3_environment.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "conf/config_error.h"
#include "conf/provision/s3_declarations.h"
#include "gateway/s3/base/credentials.h"
#include "needle/bytes.h"
#include "needle/check.h"

#define MINIO_USER "MINIO_ROOT_USER"
#define MINIO_PASSWORD "MINIO_ROOT_PASSWORD"
#define MINIO_DOMAIN "MINIO_DOMAIN"
#define MINIO_REGION "MINIO_REGION"
#define MINIO_PORT "9000"

/* An empty variable counts as unset. */
static const char *variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

static int read_admin_key(struct s3_server_options *o, const char *id_name, const char *secret_name)
{
    o->admin_id = variable(id_name);
    o->admin_secret = variable(secret_name);
    if ((o->admin_id == NULL) != (o->admin_secret == NULL))
        return config_error(NULL, NULL, "the S3 admin key needs both %s and %s, but only one of them is set", id_name, secret_name);
    if (o->admin_id == NULL)
        return 0;
    if (!s3_is_key_id(o->admin_id))
        return config_error(NULL, id_name, "must have " S3_KEY_ID_RULE);
    const char *fault = s3_secret_fault(bytes_str(o->admin_secret));
    return fault != NULL ? config_error(NULL, secret_name, "%s", fault) : 0;
}

static void report_ignored_variables(void)
{
    static const char *const used[] = {MINIO_USER, MINIO_PASSWORD, MINIO_DOMAIN, MINIO_REGION, MINIO_BUCKETS};

    for (char **entry = environ; *entry != NULL; entry++) {
        struct bytes name = bytes_of(*entry, strcspn(*entry, "="));
        bool is_ignored = strncmp(*entry, "MINIO_", strlen("MINIO_")) == 0;

        for (size_t i = 0; i < ARRAY_LEN(used); i++)
            is_ignored &= !bytes_eq(name, bytes_str(used[i]));
        if (is_ignored)
            config_error(NULL, NULL, "the variable %.*s is ignored", BYTES_SHOWN(name, 100));
    }
}

int s3_environment_read(struct s3_server_options *o, bool is_reload)
{
    o->service.acts_as_minio = variable(MINIO_USER) != NULL || variable(MINIO_PASSWORD) != NULL;
    if (!is_reload)
        report_ignored_variables();
    if (o->service.acts_as_minio)
        return read_admin_key(o, MINIO_USER, MINIO_PASSWORD);
    return read_admin_key(o, "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY");
}

void s3_environment_report_unused(void)
{
    if (variable(MINIO_USER) != NULL)
        config_error(NULL, NULL, "the variable " MINIO_USER " is ignored, because S3 is off; -s3 or DFS_S3=true turns it on");
}

void s3_environment_defaults(const struct s3_server_options *o, struct s3_default out[S3_DEFAULTS])
{
    out[0] = (struct s3_default){"port", o->service.acts_as_minio ? MINIO_PORT : NULL, MINIO_USER};
    out[1] = (struct s3_default){"domain", variable(MINIO_DOMAIN), MINIO_DOMAIN};
    out[2] = (struct s3_default){"region", variable(MINIO_REGION), MINIO_REGION};
}
