// Preloaded into a node. SIGUSR2 moves its wall clock beyond every retention of the template, so that the data expires as it
// would in production.
const SHIFT_MS = 8 * 24 * 3_600_000

process.once('SIGUSR2', () => {
  const realNow = Date.now
  Date.now = () => realNow() + SHIFT_MS
})
