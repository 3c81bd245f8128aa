import * as fc from 'fast-check'

// A Vitest setup file for runs against a mutant. It turns off fast-check's shrinking, which can take minutes, because
// only the fact that a property fails matters here. The seed is fixed, so that a property kills its mutant in every run.
fc.configureGlobal({ endOnFailure: true, seed: 1 })
