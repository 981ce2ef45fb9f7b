/* A kind of call that is not listed here waits for the whole backlog, which is always safe. */
#include "gateway/fs/mount/backlog_rules.h"

#include "gateway/fs/base/injected_bugs.h"

static void classify(struct operation *op, enum backlog_rule rule, uint64_t subject, uint64_t second_subject)
{
    op->backlog_rule = rule;
    op->subjects[0] = subject;
    op->subjects[1] = second_subject;
}

void backlog_rules_classify(struct operation *op, const Fs__Call *call)
{
    switch (call->op_case) {
    case FS__CALL__OP_CREATE:
        classify(op, MAY_JOIN_BACKLOG, call->create->directory, 0);
        break;
    case FS__CALL__OP_COMMIT:
        classify(op, MAY_JOIN_BACKLOG, call->commit->inode, 0);
        break;
    case FS__CALL__OP_UNLINK:
        classify(op, MAY_JOIN_BACKLOG, call->unlink->directory, 0);
        break;
    case FS__CALL__OP_RENAME:
        classify(op, MAY_JOIN_BACKLOG, call->rename->directory, call->rename->new_directory);
        break;
    case FS__CALL__OP_LINK:
        classify(op, FOLLOWS_BACKLOG, call->link->directory, call->link->inode);
        break;
    case FS__CALL__OP_RESIZE:
        classify(op, FOLLOWS_BACKLOG, call->resize->inode, 0);
        break;
    case FS__CALL__OP_PUNCH:
        classify(op, FOLLOWS_BACKLOG, call->punch->inode, 0);
        break;
    case FS__CALL__OP_SET_XATTR:
        classify(op, FOLLOWS_BACKLOG, call->set_xattr->inode, 0);
        break;
    case FS__CALL__OP_SET_LOCK:
        classify(op, INJECTED(FS_BUG_FSYNC_SKIPS_BACKLOG) ? FOLLOWS_SUBJECT : FOLLOWS_BACKLOG, call->set_lock->inode, 0);
        break;
    case FS__CALL__OP_LOOKUP:
        classify(op, FOLLOWS_SUBJECT, call->lookup->directory, 0);
        break;
    case FS__CALL__OP_LIST:
        classify(op, FOLLOWS_SUBJECT, call->list->directory, 0);
        break;
    case FS__CALL__OP_GET_INODE:
        classify(op, FOLLOWS_SUBJECT, call->get_inode->inode, 0);
        break;
    case FS__CALL__OP_GET_XATTR:
        classify(op, FOLLOWS_SUBJECT, call->get_xattr->inode, 0);
        break;
    case FS__CALL__OP_TEST_LOCK:
        classify(op, FOLLOWS_SUBJECT, call->test_lock->inode, 0);
        break;
    case FS__CALL__OP_RETURN_LEASE:
        if (call->return_lease->directory != 0 && !INJECTED(FS_BUG_RETURN_SKIPS_BACKLOG))
            classify(op, FOLLOWS_BACKLOG, 0, 0);
        else
            classify(op, PASSES_BACKLOG, 0, 0);
        break;
    case FS__CALL__OP_POLL: /* a request asks for the usage */
        classify(op, op->request != NULL ? FOLLOWS_BACKLOG : PASSES_BACKLOG, 0, 0);
        break;
    case FS__CALL__OP_BATCH:
    case FS__CALL__OP_REGISTER_CLIENT:
        classify(op, PASSES_BACKLOG, 0, 0);
        break;
    default:
        classify(op, FOLLOWS_BACKLOG, 0, 0);
    }
}
