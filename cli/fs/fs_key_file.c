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

enum key_kind { KEY_OF_FS, KEY_OF_DISKS };

/* The lines that were found, beyond what the key itself shows. */
struct key_lines {
    bool has_secret, has_disks;
    uint32_t bad_line; /* counts from 1.  It is 0 if every line is valid, but one may be missing */
};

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

static bool take_line(struct bytes line, struct partition_key *out, struct key_lines *lines)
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
        return key_id_parse(line, &out->id);
    if (bytes_eq(name, BYTES_LIT("secret")))
        return lines->has_secret = line.n == 2 * sizeof out->secret &&
                                   sodium_hex2bin(out->secret, sizeof out->secret, line.p, line.n, NULL, NULL, NULL) == 0;
    if (bytes_eq(name, BYTES_LIT("disks")))
        return lines->has_disks = line.n != 0;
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

static bool is_of_kind(enum key_kind kind, const struct partition_key *key, const struct key_lines *lines)
{
    return key->id != 0 && lines->has_secret && lines->has_disks == (kind == KEY_OF_DISKS) && lines->has_disks == (key->index == 0);
}

static bool parse(struct bytes text, enum key_kind kind, struct partition_key *out, struct key_lines *lines)
{
    *out = (struct partition_key){0};
    *lines = (struct key_lines){.bad_line = 1};
    for (struct bytes line; bytes_split(&text, '\n', &line); lines->bad_line++) {
        line.n -= line.n != 0 && line.p[line.n - 1] == '\r';
        if (!take_line(bytes_trim(line), out, lines))
            return false;
    }
    lines->bad_line = 0;
    return is_of_kind(kind, out, lines) && out->gateways[0] != '\0';
}

bool fs_key_file_parse(struct bytes text, struct partition_key *out)
{
    return parse(text, KEY_OF_FS, out, &(struct key_lines){0});
}

bool disk_key_file_parse(struct bytes text, struct partition_key *out)
{
    return parse(text, KEY_OF_DISKS, out, &(struct key_lines){0});
}

static void explain(const char *path, enum key_kind kind, const struct partition_key *parsed, const struct key_lines *lines,
                    char why[KEY_FILE_WHY_MAX])
{
    const char *fault = kind == KEY_OF_FS ? "is damaged, or was not written by `dfs fs key new`"
                                          : "is damaged, or was not written by `dfs nbd key new -keyFile`";

    if (is_of_kind(kind, parsed, lines) && parsed->gateways[0] == '\0')
        fault = "needs one line `gateways = HOST:PORT,HOST:PORT`";
    if (lines->bad_line == 0)
        snprintf(why, KEY_FILE_WHY_MAX, "'%s' %s", path, fault);
    else
        snprintf(why, KEY_FILE_WHY_MAX, "'%s' %s: line %" PRIu32 " is invalid; a value is plain ASCII, without quotes or a comment",
                 path, fault, lines->bad_line);
}

static int read_key(const char *path, enum key_kind kind, struct partition_key *out, char why[KEY_FILE_WHY_MAX])
{
    struct text_file file;
    struct key_lines lines;
    int rc = key_file_load(path, FILE_BYTES_MAX, &file, why);

    if (rc == 0 && !parse(text_file_bytes(&file), kind, out, &lines)) {
        explain(path, kind, out, &lines, why);
        rc = DFS_EINVAL;
    }
    text_file_release(&file);
    return rc == 0 && !key_file_is_private(path, why) ? DFS_EINVAL : rc;
}

static bool read_again(const char *path, struct partition_key *out)
{
    static struct log_gate gate; /* a process has one key, and so one reader at a time */
    char why[KEY_FILE_WHY_MAX];
    uint64_t suppressed;
    int rc = read_key(path, KEY_OF_FS, out, why);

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
    int rc = read_key(path, KEY_OF_FS, out, why);

    if (rc == 0)
        remember_file(path, out);
    return rc;
}

int disk_key_file_read(const char *path, struct partition_key *out, char why[KEY_FILE_WHY_MAX])
{
    int rc = read_key(path, KEY_OF_DISKS, out, why);

    snprintf(out->file, sizeof out->file, "%s", path);
    return rc;
}

static int write_text(const char *path, const char *text, bool replaces, char why[KEY_FILE_WHY_MAX])
{
    if (strcmp(path, FS_KEY_FILE_STDOUT) != 0)
        return key_file_write(path, text, replaces, why);
    if (fputs(text, stdout) != EOF && fflush(stdout) == 0)
        return 0;
    snprintf(why, KEY_FILE_WHY_MAX, "cannot write the key to the standard output");
    return DFS_EINVAL;
}

int disk_key_file_write(const char *path, const struct disk_key *key, const char *gateways, char why[KEY_FILE_WHY_MAX])
{
    char text[FILE_BYTES_MAX];

    snprintf(text, sizeof text,
             "# A key for dfs disks. Keep this file private.\nid = " DISK_KEY_ID_FORMAT "\ndisks = %s\nsecret = %s\n"
             "# One of these must respond when a disk is attached. You may edit the list.\ngateways = %s\n",
             key->id, key->disks, key->secret, gateways);
    return write_text(path, text, false, why);
}

static int write_key(const char *path, const char *name, const struct partition_key *key, bool replaces, char why[KEY_FILE_WHY_MAX])
{
    char text[FILE_BYTES_MAX], secret[2 * sizeof key->secret + 1];

    snprintf(text, sizeof text,
             "# A key for the dfs file system '%s'. Keep this file private.\nid = " FS_KEY_ID_FORMAT "\npartition = %" PRIu32
             "\nsecret = %s\n# One of these must respond when a mount starts. You may edit the list.\ngateways = %s\n",
             name, key->id, key->index, sodium_bin2hex(secret, sizeof secret, key->secret, sizeof key->secret), key->gateways);
    return write_text(path, text, replaces, why);
}

int fs_key_file_write(const char *path, const char *name, const struct partition_key *key, char why[KEY_FILE_WHY_MAX])
{
    return write_key(path, name, key, false, why);
}

int fs_key_file_replace(const char *path, const char *name, const struct partition_key *key, char why[KEY_FILE_WHY_MAX])
{
    return write_key(path, name, key, true, why);
}
