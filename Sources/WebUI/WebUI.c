// SwiftPM's embedInCode would turn each file into an array literal, which takes the Swift compiler
// most of a minute. #embed takes no time.
#pragma clang diagnostic ignored "-Wc23-extensions"

#include "WebUI.h"

static const unsigned char index_html[] = {
#embed "Files/index.html"
};
static const unsigned char style_css[] = {
#embed "Files/style.css"
};
static const unsigned char icon_svg[] = {
#embed "Files/icon.svg"
};
static const unsigned char app_js[] = {
#embed "Files/app.js"
};
static const unsigned char applications_js[] = {
#embed "Files/applications.js"
};
static const unsigned char badges_js[] = {
#embed "Files/badges.js"
};
static const unsigned char bidi_js[] = {
#embed "Files/bidi.js"
};
static const unsigned char bytes_js[] = {
#embed "Files/bytes.js"
};
static const unsigned char canaries_js[] = {
#embed "Files/canaries.js"
};
static const unsigned char changelog_js[] = {
#embed "Files/changelog.js"
};
static const unsigned char changes_js[] = {
#embed "Files/changes.js"
};
static const unsigned char changeset_js[] = {
#embed "Files/changeset.js"
};
static const unsigned char changetable_js[] = {
#embed "Files/changetable.js"
};
static const unsigned char cluster_js[] = {
#embed "Files/cluster.js"
};
static const unsigned char codefield_js[] = {
#embed "Files/codefield.js"
};
static const unsigned char commands_js[] = {
#embed "Files/commands.js"
};
static const unsigned char compare_js[] = {
#embed "Files/compare.js"
};
static const unsigned char confirmations_js[] = {
#embed "Files/confirmations.js"
};
static const unsigned char conflict_js[] = {
#embed "Files/conflict.js"
};
static const unsigned char current_js[] = {
#embed "Files/current.js"
};
static const unsigned char diff_js[] = {
#embed "Files/diff.js"
};
static const unsigned char dom_js[] = {
#embed "Files/dom.js"
};
static const unsigned char editor_js[] = {
#embed "Files/editor.js"
};
static const unsigned char effects_js[] = {
#embed "Files/effects.js"
};
static const unsigned char events_js[] = {
#embed "Files/events.js"
};
static const unsigned char fleet_js[] = {
#embed "Files/fleet.js"
};
static const unsigned char focus_js[] = {
#embed "Files/focus.js"
};
static const unsigned char follow_js[] = {
#embed "Files/follow.js"
};
static const unsigned char gateway_js[] = {
#embed "Files/gateway.js"
};
static const unsigned char gestures_js[] = {
#embed "Files/gestures.js"
};
static const unsigned char history_js[] = {
#embed "Files/history.js"
};
static const unsigned char inlinediff_js[] = {
#embed "Files/inlinediff.js"
};
static const unsigned char instances_js[] = {
#embed "Files/instances.js"
};
static const unsigned char keypane_js[] = {
#embed "Files/keypane.js"
};
static const unsigned char keyrule_js[] = {
#embed "Files/keyrule.js"
};
static const unsigned char keys_js[] = {
#embed "Files/keys.js"
};
static const unsigned char keystatus_js[] = {
#embed "Files/keystatus.js"
};
static const unsigned char leases_js[] = {
#embed "Files/leases.js"
};
static const unsigned char linediff_js[] = {
#embed "Files/linediff.js"
};
static const unsigned char lineends_js[] = {
#embed "Files/lineends.js"
};
static const unsigned char listing_js[] = {
#embed "Files/listing.js"
};
static const unsigned char listvalues_js[] = {
#embed "Files/listvalues.js"
};
static const unsigned char live_js[] = {
#embed "Files/live.js"
};
static const unsigned char locks_js[] = {
#embed "Files/locks.js"
};
static const unsigned char login_js[] = {
#embed "Files/login.js"
};
static const unsigned char member_js[] = {
#embed "Files/member.js"
};
static const unsigned char memory_js[] = {
#embed "Files/memory.js"
};
static const unsigned char merge_js[] = {
#embed "Files/merge.js"
};
static const unsigned char notes_js[] = {
#embed "Files/notes.js"
};
static const unsigned char overrides_js[] = {
#embed "Files/overrides.js"
};
static const unsigned char permissions_js[] = {
#embed "Files/permissions.js"
};
static const unsigned char precedence_js[] = {
#embed "Files/precedence.js"
};
static const unsigned char prefixdiff_js[] = {
#embed "Files/prefixdiff.js"
};
static const unsigned char preview_js[] = {
#embed "Files/preview.js"
};
static const unsigned char readers_js[] = {
#embed "Files/readers.js"
};
static const unsigned char redraw_js[] = {
#embed "Files/redraw.js"
};
static const unsigned char renewals_js[] = {
#embed "Files/renewals.js"
};
static const unsigned char reserved_js[] = {
#embed "Files/reserved.js"
};
static const unsigned char revert_js[] = {
#embed "Files/revert.js"
};
static const unsigned char review_js[] = {
#embed "Files/review.js"
};
static const unsigned char revoke_js[] = {
#embed "Files/revoke.js"
};
static const unsigned char rolloutcontrol_js[] = {
#embed "Files/rolloutcontrol.js"
};
static const unsigned char rolloutlist_js[] = {
#embed "Files/rolloutlist.js"
};
static const unsigned char rollouts_js[] = {
#embed "Files/rollouts.js"
};
static const unsigned char rules_js[] = {
#embed "Files/rules.js"
};
static const unsigned char saving_js[] = {
#embed "Files/saving.js"
};
static const unsigned char search_js[] = {
#embed "Files/search.js"
};
static const unsigned char secrets_js[] = {
#embed "Files/secrets.js"
};
static const unsigned char services_js[] = {
#embed "Files/services.js"
};
static const unsigned char spans_js[] = {
#embed "Files/spans.js"
};
static const unsigned char subscribers_js[] = {
#embed "Files/subscribers.js"
};
static const unsigned char targetfield_js[] = {
#embed "Files/targetfield.js"
};
static const unsigned char targets_js[] = {
#embed "Files/targets.js"
};
static const unsigned char transaction_js[] = {
#embed "Files/transaction.js"
};
static const unsigned char undo_js[] = {
#embed "Files/undo.js"
};
static const unsigned char validation_js[] = {
#embed "Files/validation.js"
};
static const unsigned char value_js[] = {
#embed "Files/value.js"
};
static const unsigned char valuecheck_js[] = {
#embed "Files/valuecheck.js"
};
static const unsigned char valuescan_js[] = {
#embed "Files/valuescan.js"
};
static const unsigned char whitespace_js[] = {
#embed "Files/whitespace.js"
};
static const unsigned char wills_js[] = {
#embed "Files/wills.js"
};

#define ASSET(name, extension) {#name "." #extension, name##_##extension, sizeof name##_##extension}

static const martlet_web_asset assets[] = {
    ASSET(index, html),
    ASSET(style, css),
    ASSET(icon, svg),
    ASSET(app, js),
    ASSET(applications, js),
    ASSET(badges, js),
    ASSET(bidi, js),
    ASSET(bytes, js),
    ASSET(canaries, js),
    ASSET(changelog, js),
    ASSET(changes, js),
    ASSET(changeset, js),
    ASSET(changetable, js),
    ASSET(cluster, js),
    ASSET(codefield, js),
    ASSET(commands, js),
    ASSET(compare, js),
    ASSET(confirmations, js),
    ASSET(conflict, js),
    ASSET(current, js),
    ASSET(diff, js),
    ASSET(dom, js),
    ASSET(editor, js),
    ASSET(effects, js),
    ASSET(events, js),
    ASSET(fleet, js),
    ASSET(focus, js),
    ASSET(follow, js),
    ASSET(gateway, js),
    ASSET(gestures, js),
    ASSET(history, js),
    ASSET(inlinediff, js),
    ASSET(instances, js),
    ASSET(keypane, js),
    ASSET(keyrule, js),
    ASSET(keys, js),
    ASSET(keystatus, js),
    ASSET(leases, js),
    ASSET(linediff, js),
    ASSET(lineends, js),
    ASSET(listing, js),
    ASSET(listvalues, js),
    ASSET(live, js),
    ASSET(locks, js),
    ASSET(login, js),
    ASSET(member, js),
    ASSET(memory, js),
    ASSET(merge, js),
    ASSET(notes, js),
    ASSET(overrides, js),
    ASSET(permissions, js),
    ASSET(precedence, js),
    ASSET(prefixdiff, js),
    ASSET(preview, js),
    ASSET(readers, js),
    ASSET(redraw, js),
    ASSET(renewals, js),
    ASSET(reserved, js),
    ASSET(revert, js),
    ASSET(review, js),
    ASSET(revoke, js),
    ASSET(rolloutcontrol, js),
    ASSET(rolloutlist, js),
    ASSET(rollouts, js),
    ASSET(rules, js),
    ASSET(saving, js),
    ASSET(search, js),
    ASSET(secrets, js),
    ASSET(services, js),
    ASSET(spans, js),
    ASSET(subscribers, js),
    ASSET(targetfield, js),
    ASSET(targets, js),
    ASSET(transaction, js),
    ASSET(undo, js),
    ASSET(validation, js),
    ASSET(value, js),
    ASSET(valuecheck, js),
    ASSET(valuescan, js),
    ASSET(whitespace, js),
    ASSET(wills, js),
};

const martlet_web_asset *martlet_web_assets(size_t *count) {
    *count = sizeof assets / sizeof assets[0];
    return assets;
}
