# What "helm template" has to be given. "helm install" needs neither of the last two.
region: eu-west-1
image: {tag: v1}
credentials: {secret: roundtable-keys}
tls: {nodes: roundtable-tls}
metricsTokenSecret: roundtable-token
