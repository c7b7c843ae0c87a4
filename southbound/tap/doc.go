// Package tap sends test packets through switches and sees where they arrive.
//
// A tap is a rule that shows the controller the packets that it matches. It exists for one
// experiment. The switch removes it by itself if the controller fails meanwhile.
package tap
