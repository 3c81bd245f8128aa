import fc from 'fast-check'

// A Vitest setup file for runs against a mutant. It turns off fast-check's shrinking, which can take minutes, because
// only the fact that a property fails matters here.
fc.configureGlobal({ endOnFailure: true })
