/* Fetches the pages of a list, and passes on their parsed entries. */
#include "cli/admin/list_walk.h"

#include "cli/admin/tool_run.h"
#include "net/sys/clock.h"

#define PATIENCE_MS 20000u
#define RETRY_EVERY_MS 500u

/* Returns NULL after an error message.  A walk waits for a warning to end only once. */
static json_t *get_page(struct admin *a, struct list_walk *w, const char *after)
{
    struct admin_target target = w->target;

    admin_target_text(&target, "after", after[0] != '\0' ? after : NULL);
    for (uint64_t until_ms = clock_mono_ms() + PATIENCE_MS;; clock_sleep_ms(RETRY_EVERY_MS)) {
        json_t *page = admin_get(a, &target);
        const char *warning = survey_text(page, "Warning");

        if (warning[0] == '\0' || w->warning[0] != '\0')
            return page;
        if (!w->is_patient || clock_mono_ms() >= until_ms) {
            (void)snprintf(w->warning, sizeof w->warning, "%s", warning);
            return page;
        }
        json_decref(page);
    }
}

int list_walk_run(struct admin *a, struct list_walk *w)
{
    char after[ADDR_TEXT_MAX] = "";
    bool goes_on = true;

    w->warning[0] = '\0';
    do { /* a page that is not the last may be empty */
        json_t *page = get_page(a, w, after), *entries = json_object_get(page, w->array);

        if (page == NULL)
            return 1;
        if (!json_is_array(entries)) {
            json_decref(page);
            return tool_complain(a->tool, "the master's response is not a list of %s", w->array);
        }
        for (size_t i = 0; goes_on && i < json_array_size(entries); i++)
            goes_on = w->take(w->arg, json_array_get(entries, i));
        (void)snprintf(after, sizeof after, "%s", survey_text(page, "Next"));
        json_decref(page);
    } while (goes_on && after[0] != '\0');
    return 0;
}
