/* The IAM export of MinIO.  An input has its files in the order of `names`, separated by NUL.  Each account that is accepted must
 * be a key that the gateways can store and enforce. */
#include "cli/s3/import/accounts.h"
#include "gateway/s3/auth/policy.h"
#include "gateway/s3/base/credentials.h"
#include "needle/check.h"
#include "net/text/ascii.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *const names[] = {"group_mappings.json", "groups.json",        "policies.json",
                                    "svcaccts.json",       "user_mappings.json", "users.json"};

static void check_key(const S3__AccessKey *key)
{
    char why[POLICY_WHY_MAX];

    CHECK(s3_is_key_name(key->name) && s3_is_key_id(key->id) && s3_secret_fault(bytes_str(key->secret)) == NULL);
    CHECK(!key->admin && !key->may_create && strcmp(key->name, S3_ADMIN_NAME) != 0);
    CHECK(key->policy[0] == '\0' || policy_parse(bytes_str(key->policy), NULL, NULL, why) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct export_file files[ARRAY_LEN(names)];
    static const struct tool_options defaults;
    struct import im = {.run.options = &defaults, .iam = {.path = "input", .files = files}};
    struct imported_accounts accounts = {0};
    struct bytes input = bytes_of(data, size), text;

    for (size_t i = 0; i < ARRAY_LEN(names) && bytes_split(&input, '\0', &text); i++)
        files[im.iam.count++] = (struct export_file){(char *)EXPORT_IAM_DIR, (char *)names[i], text};
    int rc = accounts_read(&im, &accounts);
    CHECK(rc != DFS_ENOMEM);
    for (size_t i = 0; i < accounts.count && rc == 0; i++)
        if (accounts.v[i].outcome != REPORT_LEFT_OUT)
            check_key(&accounts.v[i].key);
    accounts_release(&accounts);
    report_release(&im.report);
    return 0;
}
