/* Opens the lists of a command one after the other, and words their errors. */
#include "cli/files/file_source.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/client/master_survey.h"

void file_source_release(struct file_source *s)
{
    if (s->is_reading && s->path != NULL)
        close(s->list.fd);
    s->is_reading = false;
}

/* rc and s->list describe the error. */
static void fail_list(struct file_source *s, int rc, const char *outcome)
{
    const char *name = s->path != NULL ? s->path : "standard input", *quote = s->path != NULL ? "'" : "";

    if (rc == DFS_EIO)
        s->status = tool_complain(s->tool, "cannot read %s%s%s: %s", quote, name, quote, strerror(s->list.read_errno));
    else
        s->status = tool_complain(s->tool, "line %" PRIu64 " of %s%s%s %s; %s", s->list.line + 1, quote, name, quote, s->list.why,
                                  outcome);
    file_source_release(s);
    if (s->is_strict)
        s->argc = 0;
}

/* As id_list_next().  A strict source accepts an object without an id only if upload has printed it for a failure. */
static int next_item(struct file_source *s, struct id_list_item *item)
{
    int rc = id_list_next(&s->list, item);

    if (rc != 1 || item->has_id || !s->is_strict || json_object_get(item->object, "error") != NULL)
        return rc;
    json_decref(item->object);
    (void)snprintf(s->list.why, sizeof s->list.why, "has a JSON object without a valid \"fid\"");
    return DFS_EPROTO;
}

/* Reads a regular file to its end, and rewinds it. */
static void check_list(struct file_source *s)
{
    int fd = s->list.fd, rc;
    off_t start = lseek(fd, 0, SEEK_CUR);
    struct id_list_item item;
    struct stat st;

    if (start == -1 || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
        return;
    while ((rc = next_item(s, &item)) == 1) {
        s->list_items += item.has_id;
        json_decref(item.object);
    }
    if (rc == 0)
        s->list = (struct id_list){.fd = fd, .read_errno = lseek(fd, start, SEEK_SET) == -1 ? errno : 0};
    if (rc != 0 || s->list.read_errno != 0)
        fail_list(s, rc != 0 ? rc : DFS_EIO, "no id of this list was used");
}

static void open_list(struct file_source *s, const char *path)
{
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;

    s->list = (struct id_list){.fd = fd, .read_errno = fd == -1 ? errno : 0};
    s->list_items = 0;
    s->path = path;
    s->is_reading = fd != -1;
    if (fd == -1)
        fail_list(s, DFS_EIO, "");
    else if (s->is_strict)
        check_list(s);
}

static void report_missing_id(struct file_source *s, const json_t *object)
{
    const char *id = survey_text(object, "fid");

    if (id[0] != '\0')
        s->status = tool_complain(s->tool, "'%.100s' is not a file id", id);
    else
        s->status = tool_complain(s->tool, "the list has no id for '%.200s'", survey_text(object, "fileName"));
}

static bool take_from_list(struct file_source *s, struct named_file *out)
{
    struct id_list_item item;
    int rc = next_item(s, &item);

    if (rc == 1 && item.has_id) {
        *out = (struct named_file){.fid = item.fid, .object = item.object};
        fid_format(&item.fid, out->text);
        return true;
    }
    if (rc == 1) {
        report_missing_id(s, item.object);
        json_decref(item.object);
    } else if (rc == 0) {
        file_source_release(s);
    } else {
        fail_list(s, rc, "the rest of the list was not used");
    }
    return false;
}

static bool take_word(struct file_source *s, struct named_file *out)
{
    *out = (struct named_file){.word = *s->argv++};
    s->argc--;
    if (strcmp(out->word, "-") == 0)
        open_list(s, NULL);
    else if (tool_parse_fid(s->tool, out->word, &out->fid) == 0)
        return true;
    else
        s->status = 1;
    return false;
}

size_t file_source_take(struct file_source *s, struct named_file *out, size_t cap)
{
    size_t n = 0;

    if (s->list_path[0] != '\0')
        open_list(s, strcmp(s->list_path, "-") == 0 ? NULL : s->list_path);
    s->list_path = "";
    while (n < cap && (s->is_reading ? n == 0 || id_list_is_ready(&s->list) : s->argc > 0))
        n += s->is_reading ? take_from_list(s, &out[n]) : take_word(s, &out[n]);
    return n;
}
