breaks: a release is checked against the spec that it replaces
standsFor: a rollback below an entity version that a concurrent deploy has raised
edits:
  - file: src/app/deploy/operations.ts
    text: |-
      return updateSpec(context, change, () => markers)
    replacement: |-
      const checked = readSpec(context).then(change)
        const apply = async ({ generation }: AppSpec) => ({ ...(await checked), generation: generation + 1 })
        checked.catch(() => {})
        return updateSpec(context, apply, () => markers)
