# See docs/guides/deploy.md: the secret holdfast-node comes first, and `holdfast init` after.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: holdfast
resources: [holdfast.yaml]
images:
  - name: holdfast
    newName: registry.example.org/holdfast
    newTag: "1"
