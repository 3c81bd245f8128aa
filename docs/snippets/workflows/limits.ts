import { graph, limit, task } from 'holdfast/app'

/** Stands in for a model's API. */
export const model = { complete: async (prompt: string) => prompt.toUpperCase() }

const provider = limit('provider', { rate: { count: 5, per: '1s' } })
const perTenant = limit('per-tenant', { concurrency: 2, perKey: true })

export const ask = task('ask', { limit: [provider, perTenant] }, (_, prompt: string) => model.complete(prompt))
export const answer = graph('answer', (w, prompt: string) => w.run(ask, prompt))

export const perDocument = limit('per-document', { concurrency: 1, perKey: true })

export const revise = graph('revise', { limit: (id: string) => perDocument.key(id) }, (w, id: string) =>
  w.run(ask, w.run(ask, `summarize ${id}`)),
)
