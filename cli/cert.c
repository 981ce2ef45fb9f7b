/* certs/ca.crt, certs/ca.key                 the CA: created once, and reused for further nodes and for renewals
 * certs/HOST/{ca.crt,node.crt,node.key}      everything that one node needs
 * tls                                        this node's directory (here a symlink), so one security.toml fits all nodes */
#include "cli/cert.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "conf/settings_file.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"
#include "net/text/json_print.h"
#include "net/tls/ca.h"

#define CERT_DIR       "certs"
#define OWN "tls"
#define TOML "security.toml"
#define TOML_BYTES_MAX ((size_t)1 << 20)
#define NODE_TEXT_MAX 1000u
#define NODE_DIR_BYTES (sizeof CERT_DIR + ADDR_HOST_MAX + 1)
#define CA_DAYS        7300u
#define EXIT_USAGE 2

static bool cannot(const char *verb, const char *what, const char *why)
{
    fprintf(stderr, "dfs cert: cannot %s '%s': %s\n", verb, what, why);
    return false;
}

struct node {
    char hosts[NODE_TEXT_MAX + 1]; /* separated by commas, without schemes, brackets and ports */
};

static int add_host(struct bytes address, void *arg)
{
    struct node *node = arg;
    char host[ADDR_HOST_MAX + 1];
    size_t used = strlen(node->hosts);
    uint64_t number;
    uint16_t port;

    if (bytes_u64(address, &number)) /* elsewhere a number is taken for a port, but a container may have such a name */
        snprintf(host, sizeof host, "%.*s", (int)address.n, address.p);
    else if (!address_split(address, host, &port) || host[0] == '.')
        return DFS_EINVAL;
    snprintf(node->hosts + used, sizeof node->hosts - used, "%s%s", used > 0 ? "," : "", host);
    return 0;
}

static bool parse_node(const char *text, struct node *out)
{
    *out = (struct node){0};
    if (strcspn(text, ",") > 0 && strlen(text) <= NODE_TEXT_MAX && strpbrk(text, " \t") == NULL &&
        addr_list_each(bytes_str(text), add_host, out) == 0)
        return true;
    return cannot("create a certificate for", text, "a node must be a host, host:port or URL, or a comma-separated list of them");
}

/* ---- keys and certificates ---- */

/* A replaced file keeps its owner, so root can renew files that the daemon's user reads. */
static bool save(const struct identity *id, const char *dir, const char *name)
{
    bool key = strstr(name, ".key") != NULL;
    char path[PATH_MAX];
    struct stat old;
    int rc = disk_mkdir(dir);
    mode_t before = umask(key ? 077 : 022);

    snprintf(path, sizeof path, "%s/%s", dir, name);
    bool hand_over = geteuid() == 0 && disk_stat(path, &old) == 0;
    if (rc == 0)
        rc = identity_write(id, key, path);
    umask(before);
    if (rc == 0 && hand_over && lchown(path, old.st_uid, old.st_gid) != 0)
        return cannot("keep the owner of", path, strerror(errno));
    return rc == 0 || cannot("write", path, dfs_err_text(rc));
}

static bool load_or_create_ca(FILE *remarks, struct identity *ca)
{
    struct stat st;

    if (disk_stat(CERT_DIR "/ca.crt", &st) != DFS_ENOTFOUND || disk_stat(CERT_DIR "/ca.key", &st) != DFS_ENOTFOUND)
        return ca_read(ca, CERT_DIR "/ca.crt", CERT_DIR "/ca.key") ||
               cannot("use ca.crt and ca.key in", CERT_DIR, openssl_reason());
    if (disk_stat(OWN "/ca.crt", &st) == 0)
        return cannot("find", CERT_DIR "/ca.key",
                      "run this in the directory where '" OWN "' was created, or move '" OWN "' away to create a new CA");
    if (!ca_create(ca, CA_DAYS))
        return cannot("make", CERT_DIR "/ca.crt", openssl_reason());
    if (!save(ca, CERT_DIR, "ca.key") || !save(ca, CERT_DIR, "ca.crt"))
        return false;
    fprintf(remarks, CERT_DIR "/ca.key: created a new certificate authority; keep this file private, no server needs it\n");
    return true;
}

static const char *node_dir_of(const char *hosts, char out[NODE_DIR_BYTES])
{
    snprintf(out, NODE_DIR_BYTES, CERT_DIR "/%.*s", (int)strcspn(hosts, ","), hosts);
    return out;
}

static bool make_node(FILE *remarks, const struct identity *ca, const char *hosts, uint32_t days)
{
    char dir[NODE_DIR_BYTES];
    struct identity node = {0};
    bool ok = ca_issue(ca, hosts, days, &node) || cannot("create a certificate for", hosts, openssl_reason());

    node_dir_of(hosts, dir);
    ok = ok && save(ca, dir, "ca.crt") && save(&node, dir, "node.key") && save(&node, dir, "node.crt");
    if (ok)
        fprintf(remarks, "%s: valid for %s and loopback for %u days\n", dir, hosts, days);
    identity_release(&node);
    return ok;
}

static bool link_own(FILE *remarks, const char *hosts)
{
    char dir[NODE_DIR_BYTES];

    if (symlink(node_dir_of(hosts, dir), OWN) == -1)
        return errno == EEXIST || cannot("make", OWN, strerror(errno));
    fprintf(remarks, OWN ": this machine's certificate, a link to %s\n", dir);
    return true;
}

/* ---- security.toml ---- */

static void print_sections(FILE *f, const char *own)
{
    static const char *const sections[] = {"grpc.master", "grpc.volume",  "grpc.filer",   "grpc.s3",
                                           "grpc.client", "https.master", "https.volume", "https.client"};

    fprintf(f, "\n[grpc]\nca = \"%s/ca.crt\"\n", own);
    for (size_t i = 0; i < ARRAY_LEN(sections); i++)
        fprintf(f, "\n[%s]\ncert = \"%s/node.crt\"\nkey = \"%s/node.key\"\n", sections[i], own, own);
    fprintf(f, "ca = \"%s/ca.crt\"\nenabled = true\n", own);
}

static bool append_sections(FILE *remarks, const char *own)
{
    umask(077);
    FILE *f = fopen(TOML, "ae");
    if (f != NULL)
        print_sections(f, own);
    if (f == NULL || fclose(f) != 0)
        return cannot("write", TOML, strerror(errno));
    fprintf(remarks, TOML ": TLS is enabled; every other node needs this file, and its own certificate directory as %s\n", own);
    return true;
}

static bool update_toml(FILE *remarks)
{
    char here[PATH_MAX], own[PATH_MAX + sizeof OWN], other[PATH_MAX], *text = NULL;
    size_t n;

    if (getcwd(here, sizeof here) == NULL || strpbrk(here, "\"\\\n") != NULL)
        snprintf(here, sizeof here, ".");
    snprintf(own, sizeof own, "%s/" OWN, here);
    if (settings_file_has_other_format(".", "security", other)) {
        fprintf(remarks, "%s: not changed, since it is not TOML; add these settings to it:\n", other);
        print_sections(remarks, own);
        return true;
    }
    int rc = disk_read_file(TOML, TOML_BYTES_MAX, &text, &n);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? append_sections(remarks, own) : cannot("read", TOML, dfs_err_text(rc));
    bool has_sections = strstr(text, "[grpc") != NULL || strstr(text, "[https") != NULL, has_ours = strstr(text, own) != NULL;
    free(text);
    if (!has_sections)
        return append_sections(remarks, own);
    if (!has_ours) {
        fprintf(remarks, TOML ": not changed, since it already has TLS sections; replace them with these:\n");
        print_sections(remarks, own);
    }
    return true;
}

static void print_as_json(uint32_t days, int count, const struct node *nodes)
{
    char dir[NODE_DIR_BYTES];
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_str(&w, "CA", CERT_DIR "/ca.crt");
    jsonw_put_u64(&w, "Days", days);
    jsonw_put_array(&w, "Nodes");
    for (int i = 0; i < count; i++) {
        jsonw_object(&w);
        jsonw_put_str(&w, "Hosts", nodes[i].hosts);
        jsonw_put_str(&w, "Directory", node_dir_of(nodes[i].hosts, dir));
        jsonw_object_end(&w);
    }
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    json_print(&w);
}

static int make_nodes(uint32_t days, bool as_json, int count, const struct node *nodes)
{
    FILE *remarks = as_json ? stderr : stdout;
    struct identity ca = {0};
    const char *why = rand_init() == 0 ? openssl_init() : "no source of randomness";

    if (why != NULL) {
        fprintf(stderr, "dfs cert: %s\n", why);
        return EXIT_FAILURE;
    }
    bool ok = load_or_create_ca(remarks, &ca);
    for (int i = 0; i < count && ok; i++)
        ok = make_node(remarks, &ca, nodes[i].hosts, days);
    identity_release(&ca);
    if (!ok || !link_own(remarks, nodes[0].hosts) || !update_toml(remarks))
        return EXIT_FAILURE;
    if (as_json)
        print_as_json(days, count, nodes);
    return EXIT_SUCCESS;
}

int cert_main(uint32_t days, bool as_json, int argc, char **argv)
{
    if (argc == 0) {
        fprintf(stderr, "dfs cert: list the nodes by their -ip, this machine first: dfs cert 10.0.0.1 10.0.0.2\n");
        return EXIT_USAGE;
    }
    struct node *nodes = calloc((size_t)argc, sizeof *nodes);
    bool is_valid = true;

    if (nodes == NULL) {
        fprintf(stderr, "dfs cert: out of memory\n");
        return EXIT_FAILURE;
    }
    for (int i = 0; i < argc && is_valid; i++)
        is_valid = parse_node(argv[i], &nodes[i]);
    int status = is_valid ? make_nodes(days, as_json, argc, nodes) : EXIT_USAGE;

    free(nodes);
    return status;
}
