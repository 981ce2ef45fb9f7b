/* Asks the holder of the first partition for its URL and region, and writes the cluster's CA to a file. */
#include "cli/s3/client_settings.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "gateway/s3/base/call.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/keyring.h"
#include "net/sys/disk.h"
#include "net/tls/cluster_ca.h"

#define TOOL       "s3 key"
#define NAME_BYTES sizeof "ca-5be10a77.crt"

/* DFS_EEXIST: the file has other content, such as another CA. */
static int write_unless_present(const char *name, const char *certificate)
{
    char *present;
    size_t n;
    int rc = disk_read_file(name, CLUSTER_CA_BYTES_MAX, &present, &n);

    if (rc == DFS_ENOTFOUND)
        return disk_replace_file(name, certificate, strlen(certificate));
    if (rc != 0)
        return DFS_EEXIST;
    rc = bytes_eq(bytes_of(present, n), bytes_str(certificate)) ? 0 : DFS_EEXIST;
    free(present);
    return rc;
}

static void save_ca(const char *certificate)
{
    char name[NAME_BYTES] = "ca.crt";
    int rc = write_unless_present(name, certificate);

    if (rc == DFS_EEXIST) {
        snprintf(name, sizeof name, "ca-%08x.crt", crc32c(0, certificate, strlen(certificate)));
        tool_complain(TOOL, "note: ca.crt has other content, so the cluster's CA goes to %s", name);
        rc = write_unless_present(name, certificate);
    }
    if (rc != 0)
        tool_complain(TOOL, "warning: cannot write %s: %s; the client needs that file, so its text is in the output", name,
                      dfs_err_text(rc));
    for (const char *line = certificate; rc != 0 && *line != '\0'; line += strspn(line, "\n")) {
        int n = (int)strcspn(line, "\n");

        printf("# %.*s\n", n, line);
        line += n;
    }
    printf("export AWS_CA_BUNDLE=\"$PWD/%s\"\n" CLUSTER_CA_SHELL_LINES, name);
    printf("# Keep %s with these lines, and run them in its directory.\n", name);
}

/* With other keys, scripts that read the output may have set another endpoint before. */
void client_settings_show(struct command_run *run)
{
    char url[CLUSTER_CA_URL_MAX], certificate[CLUSTER_CA_BYTES_MAX];
    S3__Name name = S3__NAME__INIT;
    S3__Result *result;

    if (!keyring_is_generated() || !keyring_enforced())
        return;
    name.name = (char *)run->key_name;
    if (command_call(run, NULL, S3_CALL(GET_NAMED_KEY, get_named_key, &name), &result) != 0) {
        tool_complain(TOOL, "warning: the gateway's URL is not known: %s", run->client.admin.error);
        return;
    }
    bool has_ca = cluster_ca_client_url(result->url, url);

    cluster_ca_certificate(certificate);
    if (run->options->json) {
        jsonw_put_str(&run->json, "Url", url);
        jsonw_put_str(&run->json, "Region", result->region);
        if (has_ca)
            jsonw_put_str(&run->json, "CaCertificate", certificate);
        return;
    }
    printf("export AWS_ENDPOINT_URL=%s\nexport AWS_REGION=%s\nexport AWS_DEFAULT_REGION=%s\n", url, result->region, result->region);
    if (has_ca)
        save_ca(certificate);
}
