package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// translator turns a rangerDocument into Policy values.
type translator struct {
	*Ranger
	def *rangerDef
}

func (t *translator) warn(format string, args ...any) {
	t.Unsupported = append(t.Unsupported, fmt.Sprintf(format, args...))
}

func (t *translator) addPolicy(p *rangerPolicy) error {
	unsupported := slices.Clone(p.unsupported)
	if p.Type != accessPolicy {
		unsupported = append(unsupported, fmt.Sprint("policyType ", p.Type))
	}
	for _, resources := range append([]rangerResources{p.Resources}, p.Additional...) {
		kinds := slices.Sorted(maps.Keys(resources))
		level, known := levels[strings.Join(kinds, "+")]
		switch {
		case !known && !slices.ContainsFunc(kinds, func(k string) bool { return len(resources[k].Values) > 0 }):
			return fmt.Errorf("its resources are %q; want global, or database, or database and table", kinds)
		case !known || resources["global"].Not || t.hasLiteralWildcard(resources):
			unsupported = append(unsupported, fmt.Sprintf("resources %q", kinds))
			t.denyWithin(resources, t.rules(p, false))
		default:
			rules := t.rules(p, len(unsupported) == 0)
			rules.Level, rules.Databases, rules.Tables = level, Names(resources["database"]), Names(resources["table"])
			t.Policies = append(t.Policies, rules)
		}
	}
	if len(unsupported) > 0 {
		t.warn("policy %q allows nothing and always denies: %s", p.Name, strings.Join(unsupported, ", "))
	}
	for _, item := range slices.Concat(p.Allow, p.AllowExcept, p.Deny, p.DenyExcept) {
		if len(item.unsupported) > 0 {
			t.warn("an item of policy %q allows nothing and always denies: %s", p.Name, strings.Join(item.unsupported, ", "))
			break
		}
	}
	return nil
}

var levels = map[string]Level{"global": LevelCluster, "database": LevelDatabase, "database+table": LevelTable}

// hasLiteralWildcard reports whether a value has * or ? although the service turns wildcards off.
func (t *translator) hasLiteralWildcard(resources rangerResources) bool {
	for _, r := range t.def.Resources {
		off := strings.EqualFold(fmt.Sprint(r.Options["wildCard"]), "false")
		if off && slices.ContainsFunc(resources[r.Name].Values, func(v string) bool {
			return v != "*" && strings.ContainsAny(v, "*?")
		}) {
			return true
		}
	}
	return false
}

// addTagPolicy applies the denials of a tag policy everywhere, since tags are not known here.
func (t *translator) addTagPolicy(p *rangerPolicy) {
	if rules := t.rules(p, false); t.denyWithin(nil, rules) {
		t.warn("the denials of tag policy %q apply to all tables and the cluster", p.Name)
	}
}

// addZone closes the resources of a security zone, to which the service's policies do not apply.
func (t *translator) addZone(name string, zone []map[string][]string) {
	for _, values := range zone {
		resources := rangerResources{}
		for kind := range values {
			resources[kind] = rangerResource{Values: values[kind]}
		}
		t.denyWithin(resources, Policy{DenyRest: true})
	}
	if len(zone) > 0 {
		t.warn("the resources of security zone %q are denied to everyone", name)
	}
}

// denyWithin applies the denials of rules to everything that the resources could mean, and reports
// whether there were any.
func (t *translator) denyWithin(resources rangerResources, rules Policy) bool {
	if len(rules.Deny) == 0 && !rules.DenyRest {
		return false
	}
	bound := func(kind string) Names {
		if r := resources[kind]; len(r.Values) > 0 && !r.Not {
			return Names(r)
		}
		return Names{Values: []string{"*"}}
	}
	rules.Databases, rules.Tables = bound("database"), bound("table")
	_, global := resources["global"]
	_, database := resources["database"]
	_, table := resources["table"]
	applies := [...]bool{
		LevelCluster:  global || !database && !table,
		LevelDatabase: !global && !table,
		LevelTable:    !global,
	}
	for level, ok := range applies {
		rules.Level = Level(level)
		if ok {
			t.Policies = append(t.Policies, rules)
		}
	}
	return true
}

// rules translates the items of a policy. Unless the policy is fully understood, the items that
// widen access are dropped. Masks and row filters cannot be applied, so they deny.
func (t *translator) rules(p *rangerPolicy, understood bool) Policy {
	rules := Policy{
		DenyRest:    p.DenyRest,
		Deny:        t.restricting(slices.Concat(p.Deny, p.Masks, p.RowFilters)),
		AllowExcept: t.restricting(p.AllowExcept),
	}
	if understood {
		rules.Allow, rules.DenyExcept = widening(p.Allow), widening(p.DenyExcept)
	}
	return rules
}

// widening translates items that give access, leaving out everything that is not understood.
func widening(list []rangerItem) (out []Item) {
	for i := range list {
		if item := &list[i]; len(item.unsupported) == 0 {
			out = item.appendTo(out, rangerRight, func(name string) bool { return name == currentUser })
		}
	}
	return out
}

// restricting translates items that take access. A macro such as {OWNER} could mean any user.
func (t *translator) restricting(list []rangerItem) (out []Item) {
	for i := range list {
		out = list[i].appendTo(out, t.deniedBy, hasMacro)
	}
	return out
}

func (t *rangerItem) appendTo(out []Item, rights func(accessType string) proto.Right, everyone func(name string) bool) []Item {
	item := Item{Users: slices.Clone(t.Users), Groups: slices.Concat(t.Groups, t.Roles)}
	for _, a := range t.Accesses {
		if a.Allowed == nil || *a.Allowed {
			item.Rights |= rights(a.Type)
		}
	}
	if slices.ContainsFunc(item.Users, everyone) || slices.ContainsFunc(item.Groups, func(g string) bool {
		return g != currentUser && everyone(g)
	}) {
		item.Users, item.Groups = nil, []string{publicGroup}
	}
	item.Users = slices.DeleteFunc(item.Users, hasMacro)
	if item.Rights == 0 || len(item.Users)+len(item.Groups) == 0 {
		return out
	}
	return append(out, item)
}

// deniedBy returns the rights that the denial of an access type takes: its own and those that it
// implies, or all if the type is unknown.
func (t *translator) deniedBy(accessType string) proto.Right {
	if component, name, ok := strings.Cut(accessType, ":"); ok { // in tag policies
		if t.def.Name != "" && !strings.EqualFold(component, t.def.Name) {
			return 0
		}
		accessType = name
	}
	r, defined := rangerRight(accessType), false
	for _, a := range t.def.AccessTypes {
		if strings.EqualFold(a.Name, accessType) {
			defined = len(a.Implied) > 0
			for _, implied := range a.Implied {
				r |= rangerRight(implied)
			}
		}
	}
	if r == 0 && !defined {
		return AllRights
	}
	return r
}

var rangerRights = map[string]proto.Right{
	"read": proto.RightRead, "write": proto.RightWrite, "create": proto.RightCreate,
	"drop": proto.RightDrop, "list": proto.RightList, "metadata": proto.RightSettings,
	"control": proto.RightControl,
}

// rangerRight returns the right that an access type stands for, or 0.
func rangerRight(accessType string) proto.Right { return rangerRights[strings.ToLower(accessType)] }
