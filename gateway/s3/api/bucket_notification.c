/* Stores and returns the notification rules of a bucket.  A rule names a target that the operator has created, never an address. */
#include "gateway/s3/api/arguments.h"
#include "gateway/s3/api/bucket_handlers.h"
#include "gateway/s3/base/event.h"
#include "gateway/s3/base/xml.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define RULE_EVENTS_MAX 16u
#define ARN_MAX         255u
#define FILTERS_MAX     2u

struct change {
    S3__Bucket values;
    S3__NotificationRule *rules[S3_NOTIFICATION_RULES_MAX];
};

static void write_filters(struct xml_writer *w, const S3__NotificationRule *rule)
{
    xml_open(w, "Filter");
    xml_open(w, "S3Key");
    for (size_t i = 0; i < rule->n_filters; i++) {
        xml_open(w, "FilterRule");
        xml_text(w, "Name", rule->filters[i]->name);
        xml_text(w, "Value", rule->filters[i]->value);
        xml_close(w, "FilterRule");
    }
    xml_close(w, "S3Key");
    xml_close(w, "Filter");
}

void s3_get_notification(struct s3_request *r)
{
    struct xml_writer w;

    s3_begin(r, 200);
    xml_begin(&w, "NotificationConfiguration");
    for (size_t i = 0; i < r->bucket->n_notifications; i++) {
        const S3__NotificationRule *rule = r->bucket->notifications[i];

        xml_open(&w, "QueueConfiguration");
        xml_text(&w, "Id", rule->id);
        xml_text(&w, "Queue", rule->arn);
        for (size_t k = 0; k < rule->n_events; k++)
            xml_text(&w, "Event", rule->events[k]);
        if (rule->n_filters != 0)
            write_filters(&w, rule);
        xml_close(&w, "QueueConfiguration");
    }
    xml_send(r, &w);
}

/* One message for every cause, so that a client learns nothing about the targets of others. */
static bool reject_target(struct s3_request *r)
{
    return s3_failf(r, S3_INVALID_ARGUMENT, "Queue must be the ARN of a target that `dfs s3 target` has created for this bucket.");
}

static bool read_events(struct s3_request *r, const struct xml_node *node, S3__NotificationRule *rule)
{
    size_t count = xml_count(node, "Event");

    if (count == 0 || count > RULE_EVENTS_MAX)
        return s3_failf(r, S3_MALFORMED_XML, "A rule has 1 to %u events.", RULE_EVENTS_MAX);
    if ((rule->events = s3_alloc(r, count * sizeof *rule->events)) == NULL)
        return false;
    for (const struct xml_node *event = xml_child(node, "Event"); event != NULL; event = xml_next(event)) {
        uint32_t types = s3_event_types_named(event->text);

        if (types == 0)
            return s3_failf(r, S3_NOT_IMPLEMENTED, "This server does not implement the event '%.100s'.", event->text);
        rule->types |= types;
        rule->events[rule->n_events++] = event->text;
    }
    return true;
}

static bool read_filters(struct s3_request *r, const struct xml_node *filter, S3__NotificationRule *rule)
{
    const struct xml_node *key = xml_child(filter, "S3Key");

    if (!xml_has_only(r, filter, NAMES("S3Key")) || !xml_has_only(r, key, NAMES("FilterRule+")) ||
        (rule->filters = s3_alloc(r, FILTERS_MAX * sizeof(S3__Pair *))) == NULL)
        return false;
    for (const struct xml_node *node = xml_child(key, "FilterRule"); node != NULL; node = xml_next(node)) {
        S3__Pair *pair = s3_new_message(r, &s3__pair__descriptor);

        if (pair == NULL || !xml_has_only(r, node, NAMES("Name", "Value")))
            return false;
        if ((pair->name = xml_child_text(node, "Name")) == NULL || (pair->value = xml_child_text(node, "Value")) == NULL)
            return s3_failf(r, S3_MALFORMED_XML, "A FilterRule needs a Name and a Value.");
        struct bytes name = bytes_str(pair->name);
        if ((!bytes_ieq(name, BYTES_LIT("prefix")) && !bytes_ieq(name, BYTES_LIT("suffix"))) || rule->n_filters == FILTERS_MAX ||
            (rule->n_filters != 0 && bytes_ieq(name, bytes_str(rule->filters[0]->name))) || strlen(pair->value) > S3_KEY_MAX)
            return s3_failf(r, S3_INVALID_ARGUMENT, "A filter has at most one prefix and one suffix, of up to %u bytes.",
                            S3_KEY_MAX);
        rule->filters[rule->n_filters++] = pair;
    }
    return true;
}

static bool read_rule(struct s3_request *r, const struct xml_node *node, S3__NotificationRule *rule)
{
    char id[S3_ID_TEXT_BYTES + 1];

    if (!xml_has_only(r, node, NAMES("Id", "Queue", "Event+", "Filter")) || !read_events(r, node, rule) ||
        !read_filters(r, xml_child(node, "Filter"), rule))
        return false;
    if ((rule->arn = xml_child_text(node, "Queue")) == NULL || strlen(rule->arn) > ARN_MAX || s3_target_of_arn(rule->arn).n == 0)
        return reject_target(r);
    rule->id = xml_child_text(node, "Id");
    if (rule->id == NULL || rule->id[0] == '\0')
        rule->id = s3_new_text(r, bytes_str(s3_id_format(rand_u64(), id)));
    return rule->id != NULL && (rule->target = s3_new_text(r, s3_target_of_arn(rule->arn))) != NULL;
}

static bool has_valid_id(struct s3_request *r, const struct change *c, const S3__NotificationRule *rule)
{
    bool is_valid = strlen(rule->id) <= S3_RULE_ID_MAX;

    for (size_t i = 0; i < c->values.n_notifications; i++)
        is_valid &= strcmp(c->rules[i]->id, rule->id) != 0;
    return is_valid ||
           s3_failf(r, S3_INVALID_ARGUMENT, "The Id of a rule must be unique, and have at most %u bytes.", S3_RULE_ID_MAX);
}

static void on_targets(struct s3_request *r, S3__Result *result)
{
    struct change *c = r->state;

    for (size_t i = 0; i < c->values.n_notifications; i++) {
        size_t at = 0;

        while (at < result->n_targets && strcmp(result->targets[at]->name, c->rules[i]->target) != 0)
            at++;
        if (at == result->n_targets || !s3_target_admits(result->targets[at], r->bucket_name)) {
            reject_target(r);
            return;
        }
    }
    s3_change_setting(r, S3__SETTING__NOTIFICATIONS, &c->values);
}

void s3_put_notification(struct s3_request *r)
{
    const struct xml_node *root = xml_document(r, "NotificationConfiguration");
    struct change *c = root != NULL ? s3_new_state(r, sizeof *c) : NULL;

    if (c == NULL || !xml_has_only(r, root, NAMES("QueueConfiguration+")))
        return;
    if (xml_count(root, "QueueConfiguration") > S3_NOTIFICATION_RULES_MAX) {
        s3_failf(r, S3_INVALID_ARGUMENT, "A bucket has at most %u notification rules.", S3_NOTIFICATION_RULES_MAX);
        return;
    }
    s3__bucket__init(&c->values);
    c->values.notifications = c->rules;
    for (const struct xml_node *node = root->child; node != NULL; node = node->next) {
        S3__NotificationRule *rule = s3_new_message(r, &s3__notification_rule__descriptor);

        if (rule == NULL || !read_rule(r, node, rule) || !has_valid_id(r, c, rule))
            return;
        c->rules[c->values.n_notifications++] = rule;
    }
    if (root->child != NULL)
        s3_call(r, NULL, S3_CALL(LIST_TARGETS, list_targets, &(S3__Empty)S3__EMPTY__INIT), on_targets);
    else
        s3_change_setting(r, S3__SETTING__NOTIFICATIONS, NULL);
}
