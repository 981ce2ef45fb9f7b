/* `dfs journal unpin`, which lists the pins of backups, and drops those of a directory that is no longer used. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/admin/backup_report.h"
#include "cli/admin/tool_run.h"
#include "cli/backup/backup_pins.h"
#include "cli/journal/journal_tool.h"
#include "gateway/tools/journal/needles.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"

static int unpin_journal(struct journal_admin *a, uint64_t journal_id, const char *id, uint64_t *dropped)
{
    struct root_read read = {.id = journal_id};
    int rc = journal_admin_read(a, &read);

    for (uint32_t i = 0; i < read.root.pins.count && rc == 0; i++) {
        const struct journal_pin *pin = &read.root.pins.v[i];

        if (backup_pin_belongs_to(pin, id)) {
            rc = journal_admin_unpin(a, journal_id, pin->name);
            *dropped += rc == 0;
        }
    }
    root_read_release(&read);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* Returns the exit status. */
static int unpin_all(struct journal_admin *a, const char *tool, const char *id, uint64_t *dropped)
{
    struct journal_register *regs;
    uint32_t count;
    int status = 0;

    if (journal_admin_list(a, &regs, &count) != 0)
        return tool_complain(tool, "%s", a->error);
    for (uint32_t i = 0; i < count; i++)
        if (unpin_journal(a, regs[i].id, id, dropped) != 0)
            status = tool_complain(tool, "cannot drop a pin of %s: %s", journal_label(regs[i].name, regs[i].id).text, a->error);
    free(regs);
    return status;
}

static void print_as_json(const struct journal_register *reg, const struct journal_pin *pin)
{
    const char *backup = backup_pin_owner(pin);
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "kind", backup != NULL ? "backup" : "check");
    if (backup != NULL)
        jsonw_put_printf(&w, "backup", "%.*s", (int)BACKUP_ID_CHARS, backup);
    jsonw_put_str(&w, "journal", reg->name);
    jsonw_put_u64(&w, "journalId", reg->id);
    jsonw_put_u64(&w, "created", pin->created_s);
    jsonw_object_end(&w);
    json_print(&w);
}

/* Prints the pin if it is a backup's or a check's. */
static void print_pin(const struct journal_register *reg, const struct journal_pin *pin, bool as_json)
{
    bool is_of_check = strncmp(pin->name, MAP_CHECK_PIN_PREFIX, strlen(MAP_CHECK_PIN_PREFIX)) == 0;

    if (!is_of_check && backup_pin_owner(pin) == NULL)
        return;
    if (as_json)
        print_as_json(reg, pin);
    else if (is_of_check)
        printf("`dfs %s check` has pinned %s since %s. The next check drops that pin, or a gateway does after a day.\n",
               journal_service(reg->kind), journal_label(reg->name, reg->id).text, phrase_time(pin->created_s).text);
    else
        printf("Backup %.*s has pinned %s since %s.\n", (int)BACKUP_ID_CHARS, backup_pin_owner(pin),
               journal_label(reg->name, reg->id).text, phrase_time(pin->created_s).text);
}

static int list_pins(struct journal_admin *a, bool as_json)
{
    struct journal_register *regs;
    uint32_t count, listed = 0;
    int status = 0;

    if (journal_admin_list(a, &regs, &count) != 0)
        return tool_complain("journal unpin", "%s", a->error);
    for (uint32_t i = 0; i < count; i++) {
        struct root_read read = {.id = regs[i].id};
        int rc = journal_admin_read(a, &read);

        if (rc != 0 && rc != DFS_ENOTFOUND)
            status = tool_complain("journal unpin", "cannot read %s: %s", journal_label(regs[i].name, regs[i].id).text, a->error);
        for (uint32_t p = 0; p < read.root.pins.count; p++) {
            const struct journal_pin *pin = &read.root.pins.v[p];

            print_pin(&regs[i], pin, as_json);
            listed += backup_pin_owner(pin) != NULL;
        }
        root_read_release(&read);
    }
    if (listed == 0 && status == 0 && !as_json)
        puts("No backup has pinned a disk or a partition.");
    free(regs);
    return status;
}

int tool_journal_unpin(const struct tool_options *o, int argc, char **argv)
{
    struct journal_admin a;
    uint64_t dropped = 0;

    if (argc > 1 || (argc == 1 && (strlen(argv[0]) != BACKUP_ID_CHARS || strspn(argv[0], "0123456789abcdef") != BACKUP_ID_CHARS)))
        return tool_usage("journal unpin", "give one backup id of 8 hexadecimal digits, or none to list them");
    if (journal_admin_open(&a, "journal unpin", o->server, o->timeout_ms) != 0)
        return tool_complain("journal unpin", "%s", a.error);
    bool had_report = argc == 1 && backup_report_send(o->server, &(struct backup_report){.id = argv[0], .forgets = true}) == 0;
    int status = argc == 0 ? list_pins(&a, o->json) : unpin_all(&a, "journal unpin", argv[0], &dropped);
    if (dropped > 0)
        tool_say(o, "Dropped %s of backup %s.\n", phrase_count(dropped, "pin", "pins").text, argv[0]);
    else if (had_report && status == 0)
        tool_say(o, "Backup %s has no pins. `dfs status` no longer shows it.\n", argv[0]);
    else if (argc == 1 && status == 0)
        status = tool_complain("journal unpin", "backup %s has no pins; this command lists them: %s", argv[0],
                               advice_command("dfs journal unpin -master %s", o->server).text);
    journal_admin_close(&a);
    return status;
}
