breaks: a release is checked against the spec that it replaces
standsFor: a rollback below an entity version that a concurrent deploy has raised
killedBy:
  test: test/platform/deploy/operations
  title: are not rolled back below a version that a concurrent deploy has raised
edits:
  - file: src/platform/deploy/operations.ts
    text: |-
      return updateSpec(context, change, () => markers)
    replacement: |-
      let checked: Promise<Partial<AppSpec>> | undefined
        const apply = async (spec: AppSpec, plan: Plan) => {
          checked ??= change(spec, plan)
          return { ...(await checked), generation: spec.generation + 1 }
        }
        return updateSpec(context, apply, () => markers)
