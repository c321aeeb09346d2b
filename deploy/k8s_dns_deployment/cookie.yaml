# The cluster's cookie. Change it: anyone who knows it can call every function that the nodes export.
# The article passes it on the command line, where it is visible in the process list.
apiVersion: v1
kind: Secret
metadata:
  name: beam-cookie
stringData:
  cookie: secret
