/* Parses and writes the file of a key. */
#include "cli/fs/fs_key_file.h"

#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

#define FILE_BYTES_MAX  (2 * PARTITION_GATEWAYS_MAX)
#define LOG_INTERVAL_MS 30000u

static bool parse_hex(struct bytes text, uint8_t *out, size_t bytes)
{
    return text.n == 2 * bytes && sodium_hex2bin(out, bytes, text.p, text.n, NULL, NULL, NULL) == 0;
}

bool fs_key_id_parse(struct bytes text, uint64_t *out)
{
    uint8_t id[sizeof *out];

    return parse_hex(text, id, sizeof id) && (*out = be64_get(id)) != 0;
}

static bool parse_gateways(struct bytes list, char out[PARTITION_GATEWAYS_MAX])
{
    struct addr parsed;
    size_t n = 0;

    for (struct bytes address; bytes_split(&list, ',', &address);) {
        address = bytes_trim(address);
        if (addr_parse(address, &parsed) != 0 || n + address.n + 1 >= PARTITION_GATEWAYS_MAX)
            return false;
        n += (size_t)snprintf(out + n, PARTITION_GATEWAYS_MAX - n, "%s%.*s", n != 0 ? "," : "", (int)address.n, address.p);
    }
    return true;
}

static bool take_line(struct bytes line, struct partition_key *out, bool *has_secret)
{
    struct bytes name;
    uint64_t index;

    if (line.n == 0 || line.p[0] == '#')
        return true;
    if (!bytes_split(&line, '=', &name) || line.p == NULL)
        return false;
    name = bytes_trim(name);
    line = bytes_trim(line);
    if (bytes_eq(name, BYTES_LIT("id")))
        return fs_key_id_parse(line, &out->id);
    if (bytes_eq(name, BYTES_LIT("secret")))
        return *has_secret = parse_hex(line, out->secret, sizeof out->secret);
    if (bytes_eq(name, BYTES_LIT("gateways"))) {
        if (!parse_gateways(line, out->gateways))
            out->gateways[0] = '\0';
        return out->gateways[0] != '\0';
    }
    if (!bytes_eq(name, BYTES_LIT("partition")) || !bytes_u64(line, &index) || index >= PARTITIONS_MAX)
        return false;
    out->index = (uint32_t)index;
    return true;
}

/* *bad_line counts from 1.  It is 0 if every line is valid, but one may be missing. */
static bool parse(struct bytes text, struct partition_key *out, uint32_t *bad_line)
{
    bool has_secret = false;

    *out = (struct partition_key){0};
    *bad_line = 1;
    for (struct bytes line; bytes_split(&text, '\n', &line); ++*bad_line) {
        line.n -= line.n != 0 && line.p[line.n - 1] == '\r';
        if (!take_line(bytes_trim(line), out, &has_secret))
            return false;
    }
    *bad_line = 0;
    return has_secret && out->id != 0 && out->index != 0 && out->gateways[0] != '\0';
}

bool fs_key_file_parse(struct bytes text, struct partition_key *out)
{
    uint32_t bad_line;

    return parse(text, out, &bad_line);
}

static void explain(const char *path, const struct partition_key *parsed, uint32_t bad_line, char why[KEY_FILE_WHY_MAX])
{
    bool has_key = parsed->id != 0 && parsed->index != 0 && !sodium_is_zero(parsed->secret, sizeof parsed->secret);
    const char *fault = has_key && parsed->gateways[0] == '\0' ? "needs one line `gateways = HOST:PORT,HOST:PORT`"
                                                               : "is damaged, or was not written by `dfs fs key new`";

    if (bad_line == 0)
        snprintf(why, KEY_FILE_WHY_MAX, "'%s' %s", path, fault);
    else
        snprintf(why, KEY_FILE_WHY_MAX, "'%s' %s: line %" PRIu32 " is invalid; a value is plain ASCII, without quotes or a comment",
                 path, fault, bad_line);
}

static int read_key(const char *path, struct partition_key *out, char why[KEY_FILE_WHY_MAX])
{
    char text[FILE_BYTES_MAX];
    size_t bytes;
    uint32_t bad_line;
    int rc = key_file_load(path, text, sizeof text, &bytes, why);

    if (rc == 0 && !parse(bytes_skip_bom(bytes_of(text, bytes)), out, &bad_line)) {
        explain(path, out, bad_line, why);
        rc = DFS_EINVAL;
    }
    sodium_memzero(text, sizeof text);
    return rc == 0 && !key_file_is_private(path, why) ? DFS_EINVAL : rc;
}

static bool read_again(const char *path, struct partition_key *out)
{
    static struct log_gate gate; /* a process has one key, and so one reader at a time */
    char why[KEY_FILE_WHY_MAX];
    uint64_t suppressed;
    int rc = read_key(path, out, why);

    if (rc != 0 && log_every(&gate, LOG_INTERVAL_MS, &suppressed))
        log_warning("cannot take a renewed key: %s", why);
    return rc == 0;
}

/* A mount leaves its working directory.  Symbolic links are kept, because a new file may be installed by changing one. */
static void remember_file(const char *path, struct partition_key *key)
{
    char directory[PARTITION_KEY_PATH_MAX] = "";

    if (path[0] != '/' && getcwd(directory, sizeof directory) == NULL)
        return;
    if (snprintf(key->file, sizeof key->file, "%s%s%s", directory, path[0] != '/' ? "/" : "", path) < (int)sizeof key->file)
        key->read_again = read_again;
}

int fs_key_file_read(const char *path, struct partition_key *out, char why[KEY_FILE_WHY_MAX])
{
    int rc = read_key(path, out, why);

    if (rc == 0)
        remember_file(path, out);
    return rc;
}

static int write_key(const char *path, const char *name, const struct partition_key *key, bool replaces, char why[KEY_FILE_WHY_MAX])
{
    char text[FILE_BYTES_MAX], secret[2 * sizeof key->secret + 1];

    snprintf(text, sizeof text,
             "# A key for the dfs file system '%s'. Keep this file private.\nid = " FS_KEY_ID_FORMAT "\npartition = %" PRIu32
             "\nsecret = %s\n# One of these must respond when a mount starts. You may edit the list.\ngateways = %s\n",
             name, key->id, key->index, sodium_bin2hex(secret, sizeof secret, key->secret, sizeof key->secret), key->gateways);
    if (strcmp(path, FS_KEY_FILE_STDOUT) != 0)
        return key_file_write(path, text, replaces, why);
    if (fputs(text, stdout) != EOF && fflush(stdout) == 0)
        return 0;
    snprintf(why, KEY_FILE_WHY_MAX, "cannot write the key to the standard output");
    return DFS_EINVAL;
}

int fs_key_file_write(const char *path, const char *name, const struct partition_key *key, char why[KEY_FILE_WHY_MAX])
{
    return write_key(path, name, key, false, why);
}

int fs_key_file_replace(const char *path, const char *name, const struct partition_key *key, char why[KEY_FILE_WHY_MAX])
{
    return write_key(path, name, key, true, why);
}
