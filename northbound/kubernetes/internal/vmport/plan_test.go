package vmport

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/sourcetest"
)

const definition = `{kind: NetworkAttachmentDefinition, metadata: {namespace: blue, name: app, annotations: {network-config:
	'{"type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","ipPool":{"start":"10.0.0.10","end":"10.0.0.99"}}'}}}`

// lab carries out plans for the VM blue/vm without a store.
type lab struct {
	*sourcetest.Cluster
	t *testing.T
	// free are the last bytes of the addresses that it allocates.
	free []byte
}

func newLab(t *testing.T, free ...byte) *lab {
	l := &lab{Cluster: sourcetest.New(t), t: t, free: free}
	o := l.Apply(definition)
	n := o.Wanted.Apply(nil)
	o.Adopt(n)
	l.Store(n)
	return l
}

// start applies the instance. An interface is a letter for its name, and the last digit of its MAC.
func (l *lab) start(annotations string, interfaces ...string) *source.Object {
	var devices, networks string
	for _, i := range interfaces {
		devices += fmt.Sprintf(`{name: %c, macAddress: "02:00:00:00:00:0%c"},`, i[0], i[1])
		networks += fmt.Sprintf("{name: %c, multus: {networkName: app}},", i[0])
	}
	return l.Apply(fmt.Sprintf(`{kind: VirtualMachineInstance, metadata: {namespace: blue, name: vm, annotations: {%s}},
		spec: {domain: {devices: {interfaces: [%s]}}, networks: [%s]}}`, annotations, devices, networks))
}

func (l *lab) decide(task Task) Plan {
	task.Key = "blue/vm"
	in := l.Latest()
	claims := claim.NewLedger(&l.Inputs, nil, nil).At(in)
	plan := Decide(in, claims, task)
	if again := Decide(in, claims, task); !reflect.DeepEqual(plan, again) {
		l.t.Errorf("one input gives two plans:\n%+v\n%+v", plan, again)
	}
	return plan
}

func describe(p *model.Port) string {
	switch {
	case p == nil:
		return ""
	case p.AwaitsIP():
		return fmt.Sprintf("%s%d@any", p.Origin.Part, p.MAC[5])
	case !p.IP.IsValid():
		return fmt.Sprintf("%s%d@none", p.Origin.Part, p.MAC[5])
	}
	return fmt.Sprintf("%s%d@%d", p.Origin.Part, p.MAC[5], p.IP.As4()[3])
}

func (l *lab) write(w Write) error {
	if w.New != nil && w.New.AwaitsIP() {
		if len(l.free) == 0 {
			return &store.NoAddressError{Network: "app", Full: true}
		}
		w.New.IP = netip.AddrFrom4([4]byte{10, 0, 0, l.free[0]})
		l.free = l.free[1:]
	}
	if w.Old != nil {
		l.Remove(w.Old)
	}
	if w.New != nil {
		l.Store(w.New)
	}
	return nil
}

// expect carries out plans until one has no writes. want has the writes of each, as OLD>NEW.
func (l *lab) expect(task Task, want, finding string) {
	l.t.Helper()
	task.Failed = map[WriteID]error{}
	var got [][]string
	plan := l.decide(task)
	for ; len(plan.Writes) > 0 && len(got) < 10; plan = l.decide(task) {
		var writes []string
		for _, w := range plan.Writes {
			writes = append(writes, describe(w.Old)+">"+describe(w.New))
			task.Failed[w.ID] = l.write(w)
		}
		got = append(got, writes)
	}
	if fmt.Sprint(got) != want || !strings.Contains(fmt.Sprint(plan.Findings), cmp.Or(finding, "[]")) {
		l.t.Errorf("plans %v with %v, want %s with %q", got, plan.Findings, want, finding)
	}
}

func TestAPlanEndsWhereTheStoreChooses(t *testing.T) {
	l := newLab(t, 10, 11)
	l.start("", "a1", "b2")
	l.expect(Task{}, "[[>a1@any] [>b2@any]]", "")
	l.Store(&model.SecurityGroup{ID: "g"})
	l.start(`securityGroups: '["g"]'`, "a1", "b2")
	l.expect(Task{}, "[[a1@10>a1@10 b2@11>b2@11]]", "")
}

func TestAnInterfaceKeepsItsAddressAndPassesItsMACOn(t *testing.T) {
	l := newLab(t, 10, 11)
	l.start("", "a1")
	l.expect(Task{}, "[[>a1@any]]", "")
	l.start("", "a2")
	l.expect(Task{}, "[[a1@10>a2@10]]", "")
	l.start("", "b2")
	l.expect(Task{}, "[[a2@10>] [>b2@any]]", "")
}

func TestTwoInterfacesNeverGetOneValue(t *testing.T) {
	l := newLab(t, 10)
	l.start("", "a1", "b1")
	l.expect(Task{}, "[[>a1@any]]", `interface "b": its MAC`)
	l.start(`interfaces: '[{"network":"app","ipAddress":"10.0.0.7"},{"network":"app","ipAddress":"10.0.0.7"}]'`, "a1", "b2")
	l.expect(Task{}, "[[a1@10>a1@7]]", `interface "b": its address 10.0.0.7 is in use`)
}

func TestAFailedWriteHoldsUpNoOtherInterface(t *testing.T) {
	l := newLab(t)
	l.start(`interfaces: '[{"network":"app","allowedAddresses":[]},{"network":"app","ipAddress":"10.0.0.7"}]'`, "a1", "b2")
	l.expect(Task{}, "[[>a1@any] [>a1@none] [>b2@7]]", `interface "a"`)
}

func TestAPortOutlivesItsVMUntilThatIsKnownToBeDeleted(t *testing.T) {
	l := newLab(t, 10)
	vm := l.start("", "a1")
	l.expect(Task{}, "[[>a1@any]]", "")
	l.Cache.Delete(vm)
	l.Cache.SetListed(source.Instances, false)
	l.expect(Task{}, "[]", "")
	l.Cache.SetListed(source.Instances, true)
	if w := l.decide(Task{}).Writes; len(w) != 1 || w[0].New != nil || w[0].Orphaned != source.Instances {
		t.Errorf("writes: %+v", w)
	}
}

func TestARestoreWritesOnlyWhatPortsShow(t *testing.T) {
	l := newLab(t, 10)
	l.start("", "a1", "b2")
	l.Apply(`{kind: Port, metadata: {namespace: blue, name: vm.b, ownerReferences: [{uid: uid of vm}]},
		status: {interface: b, network: app, mac: "02:00:00:00:00:03", addresses: [10.0.0.42]}}`)
	l.expect(Task{Restore: true}, "[[>b3@42]]", "")
}
