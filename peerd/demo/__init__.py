"""`peerd demo`: two whole clusters on one machine. Each step checks the data that a client received."""
