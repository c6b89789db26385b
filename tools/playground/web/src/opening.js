// What the page opens on. `../precompute.js` checks it when the page is built.

/** go-redsync, as in its issue #158. */
export const OPENING = `# A goroutine renews the lock.
# After the work, the program
# cancels it and calls Unlock.
library = "go-redsync"
nodes = 3
ttl = "8s"
renew_every = "2s"
# faults = ["pause"]

[lifecycle]
renewer = ["extend"]
stop = ["cancel", "release"]
work_ends = "never"

[options]
tries = 32
`;
